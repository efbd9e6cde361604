package api

import (
	"maps"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
)

// overlapTracker remembers when the apply that made each kept revision ended, as its client saw it. The zero value is
// ready for use, and it is safe for concurrent use.
type overlapTracker struct {
	mu    sync.Mutex
	ended map[uint64]time.Time // by revision; zero while the apply runs
}

// Begin notes that an apply made a revision. It returns a function that notes the end of the apply and may be called
// repeatedly.
func (t *overlapTracker) Begin(st state.State, revision uint64) (end func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.ended == nil {
		t.ended = map[uint64]time.Time{}
	}
	maps.DeleteFunc(t.ended, func(n uint64, _ time.Time) bool {
		_, kept := st.RevisionByNumber(n)
		return !kept
	})
	t.ended[revision] = time.Time{}
	return sync.OnceFunc(func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.ended[revision] = time.Now()
	})
}

// EndedAgo returns the milliseconds since the apply of a revision ended, rounded up, or 0 while it runs. If no client
// followed the apply on this member, the time of its approval counts. The result is nil if the clock has been set back
// since.
func (t *overlapTracker) EndedAgo(rev *state.Revision) *int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	ended, known := t.ended[rev.Number]
	switch {
	case known && ended.IsZero():
		return new(int64)
	case !known:
		ended = rev.At
	}
	if ago := time.Since(ended); ago >= 0 {
		return new(ago.Milliseconds() + 1)
	}
	return nil
}
