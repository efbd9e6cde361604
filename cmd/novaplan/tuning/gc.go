package tuning

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync/atomic"

	"github.com/novaplan/novaplan/internal/platform"
)

// ForCommand tunes a short-lived command, which spends memory to save collection time, up to a quarter of the
// machine's. GOGC and GOMEMLIMIT in the environment take precedence.
func ForCommand() {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(400)
	}
	if total, err := platform.TotalMemory(); err == nil && os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(max(int64(total)/4, 256<<20))
	}
}

// ForServer replaces the settings of ForCommand: a server keeps little garbage, and collects it before the kernel would
// kill the process. GOGC and GOMEMLIMIT in the environment take precedence.
func ForServer() {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(frugalGC)
	}
	if os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(AllowedMemory() / 4 * 3)
	}
}

// The bytes of garbage that a command may accumulate. An apply allocates for minutes, so it collects less often.
const (
	PlanGarbage  = 48 << 20
	ApplyGarbage = 384 << 20

	largeHeapGarbage = 544 << 20
)

// garbagePolicy chooses the GOGC after each collection.
type garbagePolicy struct {
	allowed uint64 // bytes of garbage that are always allowed
	peak    uint64 // the largest heap that was allowed so far
}

// percent returns the GOGC for a heap with the given live bytes. Garbage may reach allowed, or two thirds of the heap
// up to largeHeapGarbage. It may always reach a third, because collecting would otherwise take most of the time. A heap
// that has shrunk may fill up to its earlier peak, since the process has taken that memory already.
func (p *garbagePolicy) percent(live uint64) int {
	p.peak = max(p.peak, live+max(p.allowed, min(live/3*2, largeHeapGarbage)))
	return int(min(400, max(33, 100*(p.peak-live)/max(live, 1))))
}

// LimitGarbage adjusts GOGC after each collection, until stop is called. It is for commands that run long enough to
// fill all the room that ForCommand allows. It does nothing if GOGC is set in the environment, or under ulimit -v,
// where CollectOften applies.
func LimitGarbage(allowed uint64) (stop func()) {
	if os.Getenv("GOGC") != "" || platform.AddressSpaceLimited() {
		return func() {}
	}
	policy := garbagePolicy{allowed: allowed}
	var stopped atomic.Bool
	var adjust func(struct{})
	adjust = func(struct{}) {
		if stopped.Load() {
			return
		}
		live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
		metrics.Read(live)
		debug.SetGCPercent(policy.percent(live[0].Value.Uint64()))
		runtime.AddCleanup(new(*byte), adjust, struct{}{}) // This runs after the next collection.
	}
	adjust(struct{}{})
	return func() { stopped.Store(true) }
}

// frugalGC is the GOGC of a process that must keep little garbage.
const frugalGC = 100

// CollectOften trades CPU time for memory, whatever GOGC is set to in the environment.
func CollectOften() { debug.SetGCPercent(frugalGC) }

// ForChild tunes a child process that is killed when it uses more than limit bytes.
func ForChild(limit int64) {
	CollectOften()
	debug.SetMemoryLimit(softLimit(limit))
}

// StayBelow makes the collector work harder as the process approaches limit bytes, until restore is called.
// A lower limit that is already set stays in effect.
func StayBelow(limit int64) (restore func()) {
	before := debug.SetMemoryLimit(-1)
	debug.SetMemoryLimit(min(before, softLimit(limit)))
	return func() { debug.SetMemoryLimit(before) }
}

// softLimit leaves the collector room to react before a hard limit is hit.
func softLimit(hard int64) int64 { return hard / 10 * 9 }

// StopGrowing makes a large process collect garbage rather than take more memory, until restore is called. It does
// nothing if GOMEMLIMIT is set in the environment.
func StopGrowing() (restore func()) {
	const large = 1 << 30
	before := debug.SetMemoryLimit(-1)
	if os.Getenv("GOMEMLIMIT") == "" {
		mapped := []metrics.Sample{{Name: "/memory/classes/total:bytes"}}
		metrics.Read(mapped)
		debug.SetMemoryLimit(min(before, max(large, int64(mapped[0].Value.Uint64()))))
	}
	return func() { debug.SetMemoryLimit(before) }
}
