package usage

import (
	"math"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// The indexes of Figures. Hosts count those before Memory, so that a rate takes two readings.
const (
	CPU = iota
	DiskRead
	DiskWrite
	NetworkIn
	NetworkOut
	Memory
	Resident
	figureCount
)

// Figures are in seconds for CPU and otherwise in bytes, or in those per second. NaN stands for one that isn't known.
type Figures [figureCount]float64

func unknown() (f Figures) {
	for i := range f {
		f[i] = math.NaN()
	}
	return f
}

// add adds the figures that are known.
func (f *Figures) add(other Figures) {
	for i, v := range other {
		if math.IsNaN(f[i]) {
			f[i] = v
		} else if !math.IsNaN(v) {
			f[i] += v
		}
	}
}

func (f Figures) toWire(at time.Time) wire.Usage {
	rounded := func(i int, scale float64) *float64 {
		if math.IsNaN(f[i]) {
			return nil
		}
		return new(math.Round(f[i]*scale) / scale)
	}
	return wire.Usage{
		At: at.UTC(), CPUs: rounded(CPU, 1000), Memory: rounded(Memory, 1), Resident: rounded(Resident, 1),
		DiskRead: rounded(DiskRead, 1), DiskWrite: rounded(DiskWrite, 1),
		NetworkIn: rounded(NetworkIn, 1), NetworkOut: rounded(NetworkOut, 1),
	}
}

// meter turns the counters of one domain on one host into rates.
type meter struct {
	run  int
	last [Memory]counter
}

type counter struct {
	value   float64
	devices int // that the value is the sum of; 0 if it isn't known
	at      time.Time
}

// update takes a reading, and returns the present figures and how much each counter has grown. A counter that a busy
// guest leaves out is made up for by its next reading. One of another process or other devices is only a new beginning.
func (m *meter) update(use hypervisor.Use, at time.Time) (now, grown Figures) {
	if m.run != use.Run {
		*m = meter{run: use.Run}
	}
	now, grown = unknown(), unknown()
	for i, c := range [Memory]counter{
		CPU:        {use.CPUTime.Seconds(), int(min(1, use.CPUTime)), at},
		DiskRead:   {float64(use.Disks.In), use.Disks.Devices, at},
		DiskWrite:  {float64(use.Disks.Out), use.Disks.Devices, at},
		NetworkIn:  {float64(use.NICs.In), use.NICs.Devices, at},
		NetworkOut: {float64(use.NICs.Out), use.NICs.Devices, at},
	} {
		if c.devices == 0 {
			continue
		}
		if last := m.last[i]; c.devices == last.devices && c.value >= last.value && at.After(last.at) {
			grown[i] = c.value - last.value
			now[i] = grown[i] / at.Sub(last.at).Seconds()
		}
		m.last[i] = c
	}
	if use.GuestKiB > 0 {
		now[Memory] = float64(use.GuestKiB << 10)
	}
	if use.IsResident {
		now[Resident] = float64(use.MemoryMiB << 20)
	}
	return now, grown
}
