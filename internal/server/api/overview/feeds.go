package overview

import (
	"sync"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

// maxFeeds bounds a Feeds, since callers choose the names of stacks. The clients of a dropped feed get a full overview.
const maxFeeds = 256

// Feeds has a Feed for each view of the fleet. The zero value is ready, and it is safe for concurrent use.
type Feeds[View comparable] struct {
	mu    sync.Mutex
	feeds map[View]*Feed
}

// Of returns the feed of a view.
func (f *Feeds[View]) Of(view View, build func(View) *wire.Overview) *Feed {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.feeds[view] == nil {
		if f.feeds == nil || len(f.feeds) >= maxFeeds {
			f.feeds = map[View]*Feed{}
		}
		f.feeds[view] = NewFeed(func() *wire.Overview { return build(view) })
	}
	return f.feeds[view]
}
