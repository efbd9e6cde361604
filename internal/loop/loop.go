package loop

import (
	"context"
	"sync"
	"time"
)

// Sleep waits for d. It returns the error of ctx if that ends first.
func Sleep(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Parallel calls do for 0..n-1, with at most limit calls running at once, and waits for all calls. The limit must be
// positive, unless n is 0.
func Parallel(n, limit int, do func(i int)) {
	var wait sync.WaitGroup
	slots := make(chan struct{}, limit)
	for i := range n {
		slots <- struct{}{}
		wait.Go(func() {
			defer func() { <-slots }()
			do(i)
		})
	}
	wait.Wait()
}

// Delay returns how long to wait after n failures in a row. The delay after one failure is first, and each further
// failure doubles it, up to longest.
func Delay(n int, first, longest time.Duration) time.Duration {
	delay := first
	for ; n > 1 && delay < longest; n-- {
		delay *= 2
	}
	return min(delay, longest)
}
