package reconcile

import (
	"context"
	"errors"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// An operation gets its images before it starts. Until then it is pending and can be withdrawn, and holds neither a
// worker nor a place under the limits of its host and the fleet.

// startPrefetch fetches in the background the images of an operation that the queue has just returned. It reports
// whether there are any. The operation keeps its turn in its own block.
func (l *loop) startPrefetch(ctx context.Context, it *item) bool {
	if l.c.opts.Prefetch == nil || it.resumed {
		return false
	}
	st := l.c.rec.State()
	op, ok := st.Operations.Get(it.op.ID)
	if !ok || it.fetched != nil && !it.hasOtherImages(st) {
		return false
	}
	images := operation.ImagesToFetch(st, op)
	it.images = nil
	for _, a := range images {
		it.images = append(it.images, st.Desired.Index.FileAt(a))
	}
	it.fetched = map[spec.Address]error{}
	if len(images) == 0 {
		return false
	}
	ctx, cancel := context.WithCancel(ctx)
	l.queue.running--
	it.status, l.queue.fetching[it] = fetching, cancel
	go func() {
		defer cancel()
		// If there can be no runner, the run says why.
		if r, err := operation.NewRunner(l.c.env, *op, operation.FirstRun, nil); err == nil {
			for _, image := range images {
				l.lookups <- struct{}{}
				has := r.HasImage(ctx, l.c.opts.Prefetch, image)
				if <-l.lookups; !has {
					it.fetched[image] = r.Prefetch(ctx, l.c.opts.Prefetch, image)
				}
			}
		}
		if ctx.Err() != nil {
			it.fetched = nil
		}
		l.results <- workerResult{it, endFetched, nil}
	}()
	return true
}

// hasOtherImages reports whether an image of the operation's last prefetch was edited since that began.
func (it *item) hasOtherImages(st state.State) bool {
	return slices.ContainsFunc(it.images, func(was *spec.Image) bool {
		now := st.Desired.Index.FileAt(was.Address)
		return now == nil || now.Location != was.Location || now.Checksum != was.Checksum ||
			now.Format != was.Format || now.Compression != was.Compression
	})
}

// cancelOutdatedPrefetches ends the prefetches whose images were edited. They then begin again.
func (q *queue) cancelOutdatedPrefetches(st state.State) {
	for it, cancel := range q.fetching {
		if it.hasOtherImages(st) {
			cancel()
		}
	}
}

// endPrefetch makes an operation ready again, unless it was withdrawn.
func (q *queue) endPrefetch(it *item) {
	delete(q.fetching, it)
	q.running++
	q.freeSlot(it)
	if q.items[it.op.ID] == it {
		q.makeReady(it)
	}
}

// isFetchingFor reports whether an operation of the same stack waits for an image.
func (q *queue) isFetchingFor(op *state.Operation) bool {
	for it := range q.fetching {
		if it.op.Instance.Tenant() == op.Instance.Tenant() {
			return true
		}
	}
	return false
}

var errNotFetched = errors.New("the server has no cached copy: apply again to have it fetched")

// withoutSlowFetches returns the context for an operation's run. In it a failed prefetch is not repeated, and no
// tenant's web server is waited for. A build that has gone on to another host, and an operation that another leader
// began, have had no prefetch for where they are. They may fetch, but not for long, because they hold a place.
func withoutSlowFetches(ctx context.Context, it *item, op *state.Operation) context.Context {
	if it.fetched == nil || op.Action == state.Create && len(op.Tried) > 0 {
		return disk.WithShortWait(ctx)
	}
	return disk.StoredOnly(ctx, func(image spec.Address) error {
		if err := it.fetched[image]; err != nil || image.Tenant() == "" {
			return err
		}
		return errNotFetched
	})
}
