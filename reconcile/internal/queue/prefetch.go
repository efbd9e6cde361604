package queue

import (
	"context"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// BeginPrefetch sets a running operation aside until EndPrefetch. It needs no worker meanwhile, but keeps its turn in
// its own block. The queue calls cancel if the operation is withdrawn, or if one of its Images is edited.
func (q *Queue) BeginPrefetch(it *Item, cancel context.CancelFunc) {
	q.running--
	it.status, q.fetching[it] = fetching, cancel
}

// EndPrefetch makes an operation ready again, unless it was withdrawn.
func (q *Queue) EndPrefetch(it *Item) {
	delete(q.fetching, it)
	q.running++
	q.FreeSlot(it)
	if q.items[it.Op.ID] == it {
		q.makeReady(it)
	}
}

// HasOtherImages reports whether an image of the operation's last prefetch was edited since that began.
func (it *Item) HasOtherImages(st state.State) bool {
	return slices.ContainsFunc(it.Images, func(was *spec.Image) bool {
		now := st.Desired.Index.FileAt(was.Address)
		return now == nil || now.Location != was.Location || now.Checksum != was.Checksum ||
			now.Format != was.Format || now.Compression != was.Compression
	})
}

// CancelOutdatedPrefetches ends the prefetches whose images were edited. They then begin again.
func (q *Queue) CancelOutdatedPrefetches(st state.State) {
	for it, cancel := range q.fetching {
		if it.HasOtherImages(st) {
			cancel()
		}
	}
}

// isFetchingFor reports whether an operation of the same stack waits for an image.
func (q *Queue) isFetchingFor(op *state.Operation) bool {
	for it := range q.fetching {
		if it.Op.Instance.Tenant() == op.Instance.Tenant() {
			return true
		}
	}
	return false
}

// CountFetching counts the operations between BeginPrefetch and EndPrefetch.
func (q *Queue) CountFetching() int { return len(q.fetching) }
