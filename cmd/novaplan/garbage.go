package main

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync/atomic"

	"github.com/novaplan/novaplan/internal/platform"
)

// How many bytes of garbage a command may keep. An apply makes garbage for minutes, and collects it less often.
const (
	garbageOfPlan  = 48 << 20
	garbageOfApply = 384 << 20
)

// garbagePercent returns GOGC for a heap with so many live bytes. Garbage may grow to what is allowed, or to two thirds
// of the heap within garbageOfApply, and always to a third: below that, collecting would take most of the time.
func garbagePercent(live, allowed uint64) int {
	garbage := max(allowed, min(live/3*2, garbageOfApply))
	return int(min(400, max(33, 100*garbage/max(live, 1))))
}

// limitGarbage sets GOGC after each collection, until stop is called. It is for commands that work long enough to fill
// whatever room tuneMemory gives them. GOGC in the environment wins, and so does what loadFolder chooses.
func limitGarbage(allowed uint64) (stop func()) {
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
