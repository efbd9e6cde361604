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

// RunAll runs loops concurrently. When one returns, it cancels the others and waits for them.
func RunAll(ctx context.Context, loops ...func(context.Context) error) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	errs := make([]error, len(loops))
	var running sync.WaitGroup
	for i, do := range loops {
		running.Go(func() {
			defer stop()
			errs[i] = do(ctx)
		})
	}
	running.Wait()
	return errors.Join(errs...)
}
