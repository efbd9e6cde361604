// Package hostload turns a host's statistics into its use of memory and CPUs. Begin at [ReadMemory] and [CPUMeter].
package hostload

import (
	"sync"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"
)

// Stats holds the fields of a host's statistics by libvirt's names.
type Stats map[string]uint64

// ReadMemory returns figures from the kernel's meminfo, in KiB. The first call asks how many there are.
func ReadMemory(rpc *golibvirt.Libvirt) (Stats, error) {
	const all = int32(golibvirt.NodeMemoryStatsAllCells)
	_, count, err := rpc.NodeGetMemoryStats(0, all, 0)
	if err != nil {
		return nil, err
	}
	fields, _, err := rpc.NodeGetMemoryStats(count, all, 0)
	stats := Stats{}
	for _, f := range fields {
		stats[f.Field] = f.Value
	}
	return stats, err
}

// ReadCPU returns the nanoseconds that all CPUs together have spent in each state since the host booted.
func ReadCPU(rpc *golibvirt.Libvirt) (Stats, error) {
	const all = int32(golibvirt.NodeCPUStatsAllCpus)
	_, count, err := rpc.NodeGetCPUStats(all, 0, 0)
	if err != nil {
		return nil, err
	}
	fields, _, err := rpc.NodeGetCPUStats(all, count, 0)
	stats := Stats{}
	for _, f := range fields {
		stats[f.Field] = f.Value
	}
	return stats, err
}

// UsedMemoryMiB returns the memory that is neither free nor a cache, or 0 if the figures don't add up.
func UsedMemoryMiB(stats Stats) int64 {
	spare := stats["free"] + stats["buffers"] + stats["cached"]
	if spare == 0 || spare > stats["total"] {
		return 0
	}
	return int64((stats["total"] - spare) >> 10)
}

// minCPUInterval is the shortest time over which CPU use is measured. The kernel counts in ticks of 10 ms, and a
// shorter interval would mostly show the observation itself.
const minCPUInterval = time.Second

// CPUMeter turns a host's cumulative CPU times into the busy share between two readings.
type CPUMeter struct {
	mu          sync.Mutex
	at          time.Time // of the reading that began the current interval
	busy, total uint64
	share       float64 // of the last complete interval
	known       bool
}

// Update takes a reading and returns the latest share. There is none after the first reading, or after a reboot has
// reset the counters.
func (m *CPUMeter) Update(now time.Time, stats Stats) (share float64, known bool) {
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
