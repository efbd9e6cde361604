package libvirt

import (
	"context"
	"sync"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
)

// HostLoad implements hypervisor.Facts.
func (h *host) HostLoad(ctx context.Context) hypervisor.Load {
	load, _ := h.load.get(ctx, h, h.readLoad)
	return load
}

func (h *host) readLoad(ctx context.Context) (load hypervisor.Load, err error) {
	err = together(func() error {
		stats, err := query(ctx, h, readMemoryStats)
		load.MemoryMiB = usedMemoryMiB(stats)
		return err
	}, func() error {
		stats, err := query(ctx, h, readCPUStats)
		if err == nil {
			load.CPU, load.HasCPU = h.cpuMeter.update(time.Now(), stats)
		}
		return err
	})
	return load, err
}

// nodeStats holds the fields of a host's statistics by libvirt's names.
type nodeStats map[string]uint64

// withFieldCount makes a call that must be told the number of its fields. That is four in most releases. If libvirt
// refuses four, a call with zero asks for the number.
func withFieldCount[F any](call func(int32) ([]F, int32, error)) ([]F, error) {
	fields, _, err := call(4)
	if !reply.Is(err) {
		return fields, err
	}
	_, count, err := call(0)
	if err == nil {
		fields, _, err = call(count)
	}
	return fields, err
}

// readMemoryStats returns figures from the kernel's meminfo, in KiB.
func readMemoryStats(rpc *golibvirt.Libvirt) (nodeStats, error) {
	const all = int32(golibvirt.NodeMemoryStatsAllCells)
	fields, err := withFieldCount(func(n int32) ([]golibvirt.NodeGetMemoryStats, int32, error) {
		return rpc.NodeGetMemoryStats(n, all, 0)
	})
	stats := nodeStats{}
	for _, f := range fields {
		stats[f.Field] = f.Value
	}
	return stats, err
}

// readCPUStats returns the nanoseconds that all CPUs together have spent in each state since the host booted.
func readCPUStats(rpc *golibvirt.Libvirt) (nodeStats, error) {
	const all = int32(golibvirt.NodeCPUStatsAllCpus)
	fields, err := withFieldCount(func(n int32) ([]golibvirt.NodeGetCPUStats, int32, error) {
		return rpc.NodeGetCPUStats(all, n, 0)
	})
	stats := nodeStats{}
	for _, f := range fields {
		stats[f.Field] = f.Value
	}
	return stats, err
}

// usedMemoryMiB returns the memory that is neither free nor a cache, or 0 if the figures don't add up.
func usedMemoryMiB(stats nodeStats) int64 {
	spare := stats["free"] + stats["buffers"] + stats["cached"]
	if spare == 0 || spare > stats["total"] {
		return 0
	}
	return int64((stats["total"] - spare) >> 10)
}

// minCPUInterval is the shortest time over which CPU use is measured. The kernel counts in ticks of 10 ms, and a
// shorter interval would mostly show the observation itself.
const minCPUInterval = time.Second

// cpuMeter turns a host's cumulative CPU times into the busy share between two readings.
type cpuMeter struct {
	mu          sync.Mutex
	at          time.Time // of the reading that began the current interval
	busy, total uint64
	share       float64 // of the last complete interval
	known       bool
}

// update takes a reading and returns the latest share. There is none after the first reading, or after a reboot has
// reset the counters.
func (m *cpuMeter) update(now time.Time, stats nodeStats) (share float64, known bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if now.Sub(m.at) < minCPUInterval {
		return m.share, m.known
	}
	busy := stats["kernel"] + stats["user"] // The time in guests is part of user.
	total := busy + stats["idle"] + stats["iowait"]
	m.share, m.known = 0, m.total > 0 && total > m.total && busy >= m.busy
	if m.known {
		m.share = min(1, float64(busy-m.busy)/float64(total-m.total))
	}
	m.at, m.busy, m.total = now, busy, total
	return m.share, m.known
}
