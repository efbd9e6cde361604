package reconcile

import (
	"context"
	"errors"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/internal/queue"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// An operation gets its images before it starts. Until then it is pending and can be withdrawn, and holds neither a
// worker nor a place under the limits of its host and the fleet.

// startPrefetch fetches in the background the images of an operation that the queue has just returned. It reports
// whether there are any. The operation keeps its turn in its own block.
func (l *loop) startPrefetch(ctx context.Context, it *queue.Item) bool {
	if l.c.opts.Prefetch == nil || it.Resumed {
		return false
	}
	st := l.c.rec.State()
	op, ok := st.Operations.Get(it.Op.ID)
	if !ok || it.Fetched != nil && !it.HasOtherImages(st) {
		return false
	}
	images := operation.ImagesToFetch(st, op)
	it.Images = nil
	for _, a := range images {
		it.Images = append(it.Images, st.Desired.Index.FileAt(a))
	}
	it.Fetched = map[spec.Address]error{}
	if len(images) == 0 {
		return false
	}
	ctx, cancel := context.WithCancel(ctx)
	l.queue.BeginPrefetch(it, cancel)
	go func() {
		defer cancel()
		// If there can be no runner, the run says why.
		if r, err := operation.NewRunner(l.c.env, *op, operation.FirstRun, nil); err == nil {
			for _, image := range images {
				l.lookups <- struct{}{}
				has := r.HasImage(ctx, l.c.opts.Prefetch, image)
				if <-l.lookups; !has {
					it.Fetched[image] = r.Prefetch(ctx, l.c.opts.Prefetch, image)
				}
			}
		}
		if ctx.Err() != nil {
			it.Fetched = nil
		}
		l.results <- workerResult{it, endFetched, nil}
	}()
	return true
}

var errNotFetched = errors.New("the server has no cached copy: apply again to have it fetched")

// withoutSlowFetches returns the context for an operation's run. In it a failed prefetch is not repeated, and no
// tenant's web server is waited for. A build that has gone on to another host, and an operation that another leader
// began, have had no prefetch for where they are. They may fetch, but not for long, because they hold a place.
func withoutSlowFetches(ctx context.Context, it *queue.Item, op *state.Operation) context.Context {
	if it.Fetched == nil || op.Action == state.Create && len(op.Tried) > 0 {
		return disk.WithShortWait(ctx)
	}
	return disk.StoredOnly(ctx, func(image spec.Address) error {
		if err := it.Fetched[image]; err != nil || image.Tenant() == "" {
			return err
		}
		return errNotFetched
	})
}
