package history

import (
	"context"
	"slices"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/spec"
)

// PageSize is the most that a server sends at once. Whole pages are read, because an approval may be much older than
// its events.
const PageSize = 10_000

// Pager returns the newest events with a lower number than before, or the newest of all for 0.
type Pager func(ctx context.Context, before uint64, limit int) (*wire.History, error)

// ReadNewest returns an end of the history that has count events about an address, or else all of it.
func ReadNewest(ctx context.Context, read Pager, filter spec.Address, count int) (*wire.History, error) {
	return readUntil(ctx, read, func(page wire.History) bool {
		page.Events = slices.Clone(page.Events)
		count -= len(Filter(&page, filter))
		return count <= 0
	})
}

// ReadAfter returns an end of the history that has all kept events with a higher number than seq.
func ReadAfter(ctx context.Context, read Pager, seq uint64) (*wire.History, error) {
	return readUntil(ctx, read, func(page wire.History) bool { return page.Events[0].Seq <= seq+1 })
}

// readUntil joins ever older pages, up to the one that isLast accepts.
func readUntil(ctx context.Context, read Pager, isLast func(page wire.History) bool) (*wire.History, error) {
	page, err := read(ctx, 0, PageSize)
	if err != nil {
		return nil, err
	}
	all, parts := *page, [][]wire.HistoryEvent{page.Events}
	for page.More && len(page.Events) > 0 && !isLast(*page) {
		if page, err = read(ctx, page.Events[0].Seq, PageSize); err != nil {
			return nil, err
		}
		parts = append(parts, page.Events)
	}
	all.Events, all.Oldest, all.More = []wire.HistoryEvent{}, page.Oldest, page.More
	for _, events := range slices.Backward(parts) {
		all.Events = append(all.Events, events...)
	}
	return &all, nil
}
