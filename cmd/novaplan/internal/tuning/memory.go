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

// MemoryMeter measures the memory that Go's runtime holds, without allocating.
type MemoryMeter []metrics.Sample

// NewMemoryMeter returns a meter for use by one goroutine.
func NewMemoryMeter() MemoryMeter {
	return MemoryMeter{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
}

// Used returns the bytes that the runtime has obtained from the system and not released.
func (m MemoryMeter) Used() uint64 {
	metrics.Read(m)
	return m[0].Value.Uint64() - m[1].Value.Uint64()
}
