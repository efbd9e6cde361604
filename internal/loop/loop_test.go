package loop

import (
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestDelayDoublesUpToTheLongest(t *testing.T) {
	for failures, seconds := range map[int]time.Duration{1: 1, 2: 2, 6: 32, 7: 60, 1000: 60} {
		if got := Delay(failures, time.Second, time.Minute); got != seconds*time.Second {
			t.Errorf("after %d failures: got %v, want %v", failures, got, seconds*time.Second)
		}
	}
}

func TestParallelCallsEachOnceWithinItsLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var begun atomic.Int32
		calls, release := make([]int, 5), make(chan struct{})
		go func() {
			synctest.Wait()
			if n := begun.Load(); n != 2 {
				t.Errorf("%d calls run at once, want 2", n)
			}
			close(release)
		}()
		Parallel(len(calls), 2, func(i int) {
			begun.Add(1)
			<-release
			calls[i]++
		})
		if !slices.Equal(calls, []int{1, 1, 1, 1, 1}) {
			t.Errorf("calls by index: %v", calls)
		}
	})
}
