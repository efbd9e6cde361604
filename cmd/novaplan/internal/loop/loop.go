package loop

import (
	"context"
	"errors"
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

// RunBoth runs two functions concurrently. When one returns, it cancels the other and waits for it.
func RunBoth(ctx context.Context, one, other func(context.Context) error) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var errs [2]error
	var running sync.WaitGroup
	for i, do := range []func(context.Context) error{one, other} {
		running.Go(func() {
			defer stop()
			errs[i] = do(ctx)
		})
	}
	running.Wait()
	return errors.Join(errs[0], errs[1])
}
