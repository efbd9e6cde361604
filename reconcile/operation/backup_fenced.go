package operation

import (
	"context"
	"fmt"
	"time"

	"github.com/novaplan/novaplan/internal/loop"
)

// untilFenced ends a step of a backup when the guest's host is fenced. Work on a store may take days without a call to
// that host, and the guest's evacuation waits for the operation. A released one goes on, unless that host has its
// files.
func untilFenced(do func(context.Context, *Runner) error) func(context.Context, *Runner) error {
	return func(ctx context.Context, r *Runner) error {
		host, id := r.inst.Host, r.op.ID
		if r.isFenced(host) && !r.wasFencedSinceStart() { // It answers, or the run would have ended.
			return do(ctx, r)
		}
		during, cancel := context.WithCancel(ctx)
		defer cancel()
		go func() {
			for loop.Sleep(during, time.Second) == nil {
				if op, ok := r.env.Record.State().Operations.Get(id); ok && op.IsReleased() && op.From == "" {
					return
				}
				if r.isFenced(host) {
					cancel()
				}
			}
		}()
		if err := do(during, r); err == nil || during.Err() == nil || ctx.Err() != nil {
			return err
		}
		// A commit that was interrupted may still record the backup. It must do so before an undo looks for it.
		if err := r.commitOnce(ctx, "interrupted"); err != nil {
			return err
		}
		if !r.op.IsReleased() {
			if err := thawStep().Do(ctx, r); err != nil { // If the host is silent, the operation is abandoned.
				return err
			}
		}
		return fmt.Errorf("%w: %s is marked as fenced", ErrInvalid, r.hostName(host))
	}
}
