package disk

import (
	"context"
	"fmt"
	"time"
)

// withPace returns a context that ends after grace and a second for each MiB that is reported to the returned
// Progress, which passes its reports on. Bytes that are reported again earn no more time.
func withPace(
	ctx context.Context, activity string, grace time.Duration, progress Progress,
) (context.Context, Progress, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	deadline, furthest := time.Now().Add(grace), int64(0)
	timer := time.AfterFunc(grace, func() {
		cancel(fmt.Errorf("%s it took longer than the limit of %v and a second for each MiB", activity, grace))
	})
	paced := func(done, total int64) {
		if done/mib > furthest {
			furthest = done / mib
			timer.Reset(time.Until(deadline) + time.Duration(furthest)*time.Second)
		}
		progress.report(done, total)
	}
	return ctx, paced, func() { timer.Stop(); cancel(nil) }
}
