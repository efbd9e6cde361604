package tuning

import (
	"math"
	"runtime/metrics"

	"github.com/KimMachineGun/automemlimit/memlimit"

	"github.com/novaplan/novaplan/internal/platform"
)

// AllowedMemory is how many bytes this process may use: the machine's, or less in a container or a systemd unit.
func AllowedMemory() int64 {
	allowed := uint64(math.MaxInt64)
	for _, find := range []memlimit.Provider{platform.TotalMemory, memlimit.FromCgroup} {
		if limit, err := find(); err == nil && limit > 0 {
			allowed = min(allowed, limit)
		}
	}
	return int64(allowed)
}

// MemoryMeter reads how much memory Go has from the system.
type MemoryMeter []metrics.Sample

func NewMemoryMeter() MemoryMeter {
	return MemoryMeter{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
}

func (m MemoryMeter) Used() uint64 {
	metrics.Read(m)
	return m[0].Value.Uint64() - m[1].Value.Uint64()
}
