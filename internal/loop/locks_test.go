package loop

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestWaitersGetALockInTheOrderOfTheirArrival(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var locks Locks[string]
		var order []int
		unlock := locks.TryLock("a")
		for i := range 4 {
			go func() {
				unlock, _ := locks.Lock(t.Context(), "a")
				order = append(order, i)
				unlock()
			}()
			synctest.Wait()
		}
		locks.TryLock("b")() // Another key is free.
		unlock()
		synctest.Wait()
		if !slices.Equal(order, []int{0, 1, 2, 3}) || len(locks.inUse) > 0 {
			t.Errorf("the order was %v, and %d keys are left", order, len(locks.inUse))
		}
	})
}

func TestOnlyAWaitForALockEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var locks Locks[string]
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		first, _ := locks.Share(ctx, "a", 2)
		second, _ := locks.Share(ctx, "a", 2)
		if _, err := locks.Share(ctx, "a", 2); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a third holder of two got %v", err)
		}
		first()
		second()
		unlock, err := locks.Lock(ctx, "a")
		if err != nil || locks.TryLock("a") != nil {
			t.Fatalf("a free lock was refused with %v, or given twice", err)
		}
		if unlock(); len(locks.inUse) > 0 {
			t.Errorf("%d keys are left", len(locks.inUse))
		}
	})
}
