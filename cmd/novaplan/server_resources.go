package main

import (
	"fmt"
	"math"
	"os"
	"runtime"
	"runtime/debug"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"github.com/zclconf/go-cty/cty"

	"github.com/novaplan/novaplan/cluster/api"
	"github.com/novaplan/novaplan/internal/platform"
	"github.com/novaplan/novaplan/spec/lang"
)

// leastRequestMemory leaves room for a small fleet's plan, in bytes.
const leastRequestMemory = 64 << 20

// allowedMemory is how many bytes this process may use: the machine's, or less in a container or a systemd unit.
func allowedMemory() int64 {
	allowed := uint64(math.MaxInt64)
	for _, find := range []memlimit.Provider{platform.TotalMemory, memlimit.FromCgroup} {
		if limit, err := find(); err == nil && limit > 0 {
			allowed = min(allowed, limit)
		}
	}
	return int64(allowed)
}

// tuneServerMemory replaces what tuneMemory chose for short commands: a server keeps little garbage, and collects it
// before the kernel would end the process. GOGC and GOMEMLIMIT in the environment win.
func tuneServerMemory() {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(frugalGC)
	}
	if os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(allowedMemory() / 4 * 3)
	}
}

// leastThreads is more than the large requests that the API computes at once.
const leastThreads = 6

// keepSpareThreads lets a small machine run more threads than it has processors. The kernel prefers a thread that has
// slept, as that of a heartbeat has; Go would queue it behind plans and the garbage collector until the leader's lease
// is over. GOMAXPROCS in the environment wins.
func keepSpareThreads() {
	if os.Getenv("GOMAXPROCS") == "" && runtime.GOMAXPROCS(0) < leastThreads {
		runtime.GOMAXPROCS(leastThreads)
	}
}

// requestMemory is the budget of the requests in flight, in bytes.
func (c *serverConfig) requestMemory() int64 {
	if c.RequestMemory != 0 {
		return c.RequestMemory
	}
	return max(leastRequestMemory, min(allowedMemory()/2, api.DefaultRequestMemory))
}

func setRequestMemory(r *configReader, v cty.Value) error {
	size, err := lang.ParseSize(v.AsString())
	if err != nil {
		return err
	}
	if r.c.RequestMemory = int64(size) << 20; r.c.RequestMemory < leastRequestMemory {
		return fmt.Errorf("%q: want %dMiB or more", v.AsString(), leastRequestMemory>>20)
	}
	return nil
}
