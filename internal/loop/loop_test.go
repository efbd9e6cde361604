package loop

import (
	"testing"
	"time"
)

func TestDelayDoublesUpToTheLongest(t *testing.T) {
	for failures, seconds := range map[int]time.Duration{1: 1, 2: 2, 6: 32, 7: 60, 1000: 60} {
		if got := Delay(failures, time.Second, time.Minute); got != seconds*time.Second {
			t.Errorf("after %d failures: got %v, want %v", failures, got, seconds*time.Second)
		}
	}
}
