package tuning

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync/atomic"

	"github.com/novaplan/novaplan/internal/platform"
)

// ForCommand lets a command that lives for a second spend memory instead of time on collecting
// garbage, up to a quarter of what the machine has. GOGC and GOMEMLIMIT in the environment win.
func ForCommand() {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(400)
	}
	if total, err := platform.TotalMemory(); err == nil && os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(max(int64(total)/4, 256<<20))
	}
}

// ForServer replaces what tuneMemory chose for short commands: a server keeps little garbage, and collects it
// before the kernel would end the process. GOGC and GOMEMLIMIT in the environment win.
func ForServer() {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(frugalGC)
	}
	if os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(AllowedMemory() / 4 * 3)
	}
}

// How many bytes of garbage a command may keep. An apply makes garbage for minutes, and collects it less often.
const (
	PlanGarbage  = 48 << 20
	ApplyGarbage = 384 << 20
)

// garbagePercent returns GOGC for a heap with so many live bytes. Garbage may grow to what is allowed, or to two thirds
// of the heap within garbageOfApply, and always to a third: below that, collecting would take most of the time.
func garbagePercent(live, allowed uint64) int {
	garbage := max(allowed, min(live/3*2, ApplyGarbage))
	return int(min(400, max(33, 100*garbage/max(live, 1))))
}

// LimitGarbage sets GOGC after each collection, until stop is called. It is for commands that work long enough to fill
// whatever room tuneMemory gives them. GOGC in the environment wins, and so does what loadFolder chooses.
func LimitGarbage(allowed uint64) (stop func()) {
	if os.Getenv("GOGC") != "" || platform.AddressSpaceLimited() {
		return func() {}
	}
	var stopped atomic.Bool
	var adjust func(struct{})
	adjust = func(struct{}) {
		if stopped.Load() {
			return
		}
		live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
		metrics.Read(live)
		debug.SetGCPercent(garbagePercent(live[0].Value.Uint64(), allowed))
		runtime.AddCleanup(new(*byte), adjust, struct{}{}) // the next collection finds it unreachable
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
