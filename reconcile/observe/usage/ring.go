package usage

import (
	"math"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

// packed is a float32 without its sign and with 8 bits of fraction, which is exact to 0.2%. Zero stands for unknown.
type packed uint16

func pack(v float32) packed { return packed((math.Float32bits(v)+1<<14)>>15) + 1 }

func (p packed) value() float64 {
	if p == 0 {
		return math.NaN()
	}
	return float64(math.Float32frombits(uint32(p-1) << 15))
}

// ring keeps the averages of a fixed number of steps. Steps are numbered from the Unix epoch.
type ring struct {
	step   time.Duration
	points [][figureCount]packed
	newest int64 // the step that sums and counts are of
	sums   [figureCount]float32
	counts [figureCount]uint16
}

func newRing(step, span time.Duration) ring {
	return ring{step: step, points: make([][figureCount]packed, span/step)}
}

func (r *ring) add(f Figures, at time.Time) {
	n, size := at.UnixNano()/int64(r.step), int64(len(r.points))
	if n != r.newest {
		for i := range min(size, max(n-r.newest, r.newest-n)) { // The clock may also have been set back.
			clear(r.points[(max(n, r.newest)-i)%size][:])
		}
		*r = ring{step: r.step, points: r.points, newest: n}
	}
	for i, v := range f {
		if !math.IsNaN(v) {
			r.sums[i] += float32(v)
			r.counts[i]++
			r.points[n%size][i] = pack(r.sums[i] / float32(r.counts[i]))
		}
	}
}

// history returns every step of the span that ends now.
func (r *ring) history(span time.Duration, now time.Time) wire.UsageHistory {
	out := wire.UsageHistory{StepSeconds: int(r.step.Seconds())}
	last, size := now.UnixNano()/int64(r.step), int64(len(r.points))
	for n := last - min(size, int64(span/r.step)) + 1; n <= last; n++ {
		f := unknown()
		if n <= r.newest && n > r.newest-size {
			for i, p := range r.points[n%size] {
				f[i] = p.value()
			}
		}
		out.Points = append(out.Points, f.toWire(time.Unix(0, n*int64(r.step))))
	}
	return out
}
