package loop

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestSharedRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var shared Shared[time.Time]
		var runs atomic.Int32
		var callers sync.WaitGroup
		for i := range 40 {
			callers.Go(func() {
				time.Sleep(time.Duration(i) * time.Millisecond)
				called, failed := time.Now(), false
				begun, err := shared.Do(t.Context(), func() (time.Time, error) {
					defer time.Sleep(time.Second)
					if failed = runs.Add(1) == 2; failed {
						return time.Time{}, context.Canceled
					}
					return time.Now(), nil
				})
				if (err != nil) != failed || err == nil && begun.Before(called) {
					t.Errorf("caller %d of %s got the run of %s: %v", i, called, begun, err)
				}
			})
		}
		if callers.Wait(); runs.Load() != 3 {
			t.Errorf("%d runs, want the first caller's, one that fails, and one for all the others", runs.Load())
		}
	})
}
