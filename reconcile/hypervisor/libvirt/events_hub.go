package libvirt

import (
	"context"
	"slices"
	"sync"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// eventHub distributes events to any number of subscribers.
type eventHub struct {
	mu          sync.Mutex
	subscribers map[*subscriber]struct{}
	subscribed  bool
	closed      chan struct{}
	closeOnce   sync.Once
}

// newEventHub returns a hub without subscribers.
func newEventHub() *eventHub {
	return &eventHub{subscribers: map[*subscriber]struct{}{}, closed: make(chan struct{})}
}

// subscribe returns a channel that is closed when ctx or the hub ends, and reports whether this is the first
// subscription.
func (b *eventHub) subscribe(ctx context.Context) (<-chan hypervisor.Event, bool) {
	s := &subscriber{wake: make(chan struct{}, 1), out: make(chan hypervisor.Event)}
	b.mu.Lock()
	defer b.mu.Unlock()
	first := !b.subscribed
	b.subscribed = true
	b.subscribers[s] = struct{}{}
	go func() {
		s.deliver(ctx, b.closed)
		b.mu.Lock()
		defer b.mu.Unlock()
		delete(b.subscribers, s)
	}()
	return s.out, first
}

// wasSubscribed reports whether the hub has ever had a subscriber.
func (b *eventHub) wasSubscribed() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.subscribed
}

// publish queues an event for all subscribers without blocking.
func (b *eventHub) publish(event hypervisor.Event) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for s := range b.subscribers {
		s.add(event)
	}
}

// close ends all subscriptions.
func (b *eventHub) close() { b.closeOnce.Do(func() { close(b.closed) }) }

// subscriber queues the events for one receiver and merges duplicates.
type subscriber struct {
	mu      sync.Mutex
	pending []hypervisor.Event // no duplicates, oldest first
	wake    chan struct{}
	out     chan hypervisor.Event
}

func (s *subscriber) add(event hypervisor.Event) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if slices.Contains(s.pending, event) {
		return
	}
	s.pending = append(s.pending, event)
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

func (s *subscriber) next() (hypervisor.Event, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.pending) == 0 {
		return hypervisor.Event{}, false
	}
	event := s.pending[0]
	s.pending = s.pending[1:]
	return event, true
}

func (s *subscriber) deliver(ctx context.Context, closed <-chan struct{}) {
	defer close(s.out)
	for {
		event, ok := s.next()
		if !ok {
			select {
			case <-s.wake:
				continue
			case <-ctx.Done():
				return
			case <-closed:
				return
			}
		}
		select {
		case s.out <- event:
		case <-ctx.Done():
			return
		case <-closed:
			return
		}
	}
}
