package tuning

import (
	"runtime"
	"runtime/debug"
	"testing"

	"github.com/novaplan/novaplan/internal/platform"
)

func TestGarbagePolicy(t *testing.T) {
	policy := garbagePolicy{allowed: ApplyGarbage}
	for _, step := range []struct {
		name    string
		liveMiB uint64
		want    int
	}{
		{"before the first collection", 0, 400},
		{"a small heap gets the allowed garbage", 192, 200},
		{"a large one gets at most largeHeapGarbage", 1088, 50},
		{"a shrunken one fills its earlier peak", 816, 100},
		{"a huge one gets a third", 8192, 33},
	} {
		if got := policy.percent(step.liveMiB << 20); got != step.want {
			t.Errorf("%s: GOGC=%d, want %d", step.name, got, step.want)
		}
	}
}

func TestGarbageFillsAnExpectedHeap(t *testing.T) {
	policy := garbagePolicy{allowed: 16 << 20, expected: 160 << 20}
	for liveMiB, want := range []int{0: 3900, 16: 900, 80: 100} {
		if got := policy.percent(uint64(liveMiB) << 20); want != 0 && got != want {
			t.Errorf("with %d MiB: GOGC=%d, want %d", liveMiB, got, want)
		}
	}
}

func TestNoCollectionUntilAnExpectedHeap(t *testing.T) {
	if platform.AddressSpaceLimited() {
		t.Skip("LimitGarbage does nothing under ulimit -v")
	}
	t.Setenv("GOGC", "")
	defer debug.SetGCPercent(debug.SetGCPercent(100))
	ExpectHeap(1 << 20) // Without a policy it does nothing.
	runtime.GC()
	defer LimitGarbage(16 << 20)()
	var kept [][]byte
	collectionsWhileAdding := func(mib int) uint64 {
		before := readMetric(collections)
		for range mib {
			kept = append(kept, make([]byte, 1<<20))
		}
		return readMetric(collections) - before
	}
	ExpectHeap(128 << 20)
	ExpectHeap(512 << 20)
	if n := collectionsWhileAdding(96); n > 0 {
		t.Errorf("%d collections while loading", n)
	}
	if goal := readMetric("/gc/heap/goal:bytes") >> 20; goal > 160 {
		t.Errorf("the next collection is at %d MiB", goal)
	}
	runtime.KeepAlive(kept)
}

const collections = "/gc/cycles/total:gc-cycles"
