package reconcile

import (
	"context"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/reconcile/internal/queue"
)

// AwaitOperations blocks until none of the operations can make progress: each has ended, is parked, or can't start. It
// fails if ctx ends first, or if the loop has ended. It waits for a loop that has not begun yet.
func (c *Controller) AwaitOperations(ctx context.Context, ids []string) error {
	asked := c.rec.State().Index
	c.loop.wake()
	for {
		now, changed := c.loop.get()
		ids = c.skipFinished(ids)
		switch {
		case len(ids) == 0:
			return nil
		case now.idle && now.scanned >= asked && !(now.uploading && c.needsUploads(ids)):
			return nil
		case now.ended:
			return fmt.Errorf("%w: the loop ended with %d operations open", ErrNotLeader, len(ids))
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// parkedCause is why an operation was parked.
type parkedCause struct {
	err          error
	cancelReason string // the operation's at that time
}

// ParkedCause returns the error with which an open operation was last parked, or nil if it wasn't, or was cancelled
// since.
func (c *Controller) ParkedCause(id string) error {
	stored, _ := c.parkedCauses.Load(id)
	cause, _ := stored.(parkedCause)
	if op, ok := c.rec.State().Operations.Get(id); ok && op.CancelReason != cause.cancelReason {
		return nil
	}
	return cause.err
}

// skipFinished drops finished operations from the front of ids, so that repeated calls examine each ID about once.
func (c *Controller) skipFinished(ids []string) []string {
	st := c.rec.State()
	for len(ids) > 0 {
		if op, ok := st.Operations.Get(ids[0]); ok && !op.Phase.Final() {
			return ids
		}
		if _, isSettling := c.settling.Load(ids[0]); isSettling {
			return ids
		}
		ids = ids[1:]
	}
	return ids
}

// needsUploads reports whether any of the operations can still make progress while only stored backups are running.
func (c *Controller) needsUploads(ids []string) bool {
	st := c.rec.State()
	return slices.ContainsFunc(ids, func(id string) bool {
		op, ok := st.Operations.Get(id)
		return ok && !op.Phase.Final() && (op.IsReleased() || queue.MayWaitForUpload(op))
	})
}
