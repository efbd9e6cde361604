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

func TestNoCollectionWhileLiveDataLoads(t *testing.T) {
	if platform.AddressSpaceLimited() {
		t.Skip("LimitGarbage does nothing under ulimit -v")
	}
	t.Setenv("GOGC", "")
	defer debug.SetGCPercent(debug.SetGCPercent(100))
	defer LimitGarbage(16 << 20)()
	var kept [][]byte
	collectionsWhileAdding := func(mib int) uint64 {
		before := readMetric(collections)
		for range mib {
			kept = append(kept, make([]byte, 1<<20))
		}
		return readMetric(collections) - before
	}
	collectionsWhileAdding(8)
	done := ExpectLiveData()
	during := collectionsWhileAdding(48)
	done()
	if after := collectionsWhileAdding(8); during+after > 0 {
		t.Errorf("%d collections while loading, %d right after", during, after)
	}
	if goal := readMetric("/gc/heap/goal:bytes") >> 20; goal > 110 {
		t.Errorf("the next collection is at %d MiB", goal)
	}
	defer ExpectLiveData()()
	if goal := readMetric("/gc/heap/goal:bytes"); goal > (loadGrowth+1)*readMetric(liveBytes) {
		t.Errorf("a load may grow the heap to %d MiB", goal>>20)
	}
	runtime.KeepAlive(kept)
}

func TestGarbageFillsAnExpectedHeap(t *testing.T) {
	ExpectHeap(1 << 20) // Without a policy it does nothing.
	policy := &garbagePolicy{allowed: 16 << 20}
	setPolicy(policy)
	defer setPolicy(nil)
	ExpectHeap(48 << 20)
	if got := policy.percent(16 << 20); got != 200 {
		t.Errorf("GOGC=%d, want 200", got)
	}
}
