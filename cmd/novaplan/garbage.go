package main

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync/atomic"

	"github.com/novaplan/novaplan/internal/platform"
)

// garbagePercent returns GOGC for a heap with so many live bytes. Garbage may grow to four times a small heap, but to no
// more than 384 MiB, until that is less than a third of the heap and collecting would take most of the time.
func garbagePercent(live uint64) int {
	const mostGarbage = 384 << 20
	return int(min(400, max(33, 100*mostGarbage/max(live, 1))))
}

// limitGarbage sets GOGC after each collection, until stop is called. It is for commands that work long enough to fill
// whatever room tuneMemory gives them. GOGC in the environment wins, and so does what loadFolder chooses.
func limitGarbage() (stop func()) {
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
		debug.SetGCPercent(garbagePercent(live[0].Value.Uint64()))
		runtime.AddCleanup(new(*byte), adjust, struct{}{}) // the next collection finds it unreachable
	}
	adjust(struct{}{})
	return func() { stopped.Store(true) }
}
