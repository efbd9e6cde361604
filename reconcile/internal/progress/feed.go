package progress

import (
	"context"
	"sync"

	"github.com/novaplan/novaplan/planner"
)

// maxBacklog is the number of queued messages at which a follower starts to lose progress updates.
const maxBacklog = 256

// Feed broadcasts the progress of operations to followers. It is safe for concurrent use.
type Feed struct {
	mu        sync.Mutex
	followers map[*follower]struct{}
	transfers map[string]*transferWatch // by operation ID
}

type follower struct {
	wake    chan struct{}
	waiting []planner.Progress
}

// NewFeed returns a feed without followers.
func NewFeed() *Feed {
	return &Feed{followers: map[*follower]struct{}{}, transfers: map[string]*transferWatch{}}
}

// Send queues p for all followers without blocking. A follower with a full backlog misses p, unless p is the end of an
// operation.
func (f *Feed) Send(p planner.Progress) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.measure(&p) {
		return
	}
	for x := range f.followers {
		if len(x.waiting) >= maxBacklog && !p.Operation.Phase.Final() {
			continue
		}
		x.waiting = append(x.waiting, p)
		select {
		case x.wake <- struct{}{}:
		default:
		}
	}
}

// Follow returns a channel that receives the messages sent from now on, and is closed when ctx ends.
func (f *Feed) Follow(ctx context.Context) <-chan planner.Progress {
	x := &follower{wake: make(chan struct{}, 1)}
	f.mu.Lock()
	f.followers[x] = struct{}{}
	f.mu.Unlock()
	out := make(chan planner.Progress, 16)
	go func() {
		defer close(out)
		defer f.removeFollower(x)
		var taken []planner.Progress
		for {
			select {
			case <-x.wake:
			case <-ctx.Done():
				return
			}
			taken = f.takeBacklog(x, taken)
			for _, p := range taken {
				select {
				case out <- p:
				case <-ctx.Done():
					return
				}
			}
		}
	}()
	return out
}

// takeBacklog returns a follower's queued messages. It reuses before, the previous result, for the next ones.
func (f *Feed) takeBacklog(x *follower, before []planner.Progress) []planner.Progress {
	f.mu.Lock()
	defer f.mu.Unlock()
	waiting := x.waiting
	x.waiting = nil
	if cap(before) <= 2*maxBacklog {
		x.waiting = before[:0]
	}
	return waiting
}

func (f *Feed) removeFollower(x *follower) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.followers, x)
}
