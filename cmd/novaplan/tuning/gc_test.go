package tuning

import "testing"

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
