package sim

import (
	"context"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// eventBuffer is how many events wait for a slow reader before they collapse into a resync.
const eventBuffer = 64

// subscriber is one caller's channel of events.
type subscriber struct {
	ch chan hypervisor.Event
}

// Events subscribes to the host until ctx or the connection ends.
func (c *conn) Events(ctx context.Context) (<-chan hypervisor.Event, error) {
	s, err := call(ctx, c, "Events", func(*txn) (*subscriber, error) {
		s := &subscriber{ch: make(chan hypervisor.Event, eventBuffer)}
		if c.host.subscribers == nil {
			c.host.subscribers = map[*subscriber]struct{}{}
		}
		c.host.subscribers[s] = struct{}{}
		return s, nil
	})
	if err != nil {
		return nil, err
	}
	end := func() {
		c.world.mu.Lock()
		defer c.world.mu.Unlock()
		c.host.unsubscribe(s)
	}
	stop := context.AfterFunc(ctx, end)
	c.onClose(func() {
		stop()
		end()
	})
	return s.ch, nil
}

// unsubscribe closes the channel, once.
func (h *host) unsubscribe(s *subscriber) {
	if _, ok := h.subscribers[s]; ok {
		delete(h.subscribers, s)
		close(s.ch)
	}
}

// emit sends an event to the subscribers once the transaction is committed. An unreachable host sends nothing, and
// sends a resync when it returns.
func (h *host) emit(t *txn, e hypervisor.Event) {
	if len(h.subscribers) == 0 || h.Condition != Up || t.w.callFault(h.name, EventDelivery).Kind == Drop {
		return
	}
	h.broadcast(t, e)
}

// broadcast is like emit, but ignores faults and the host's condition.
func (h *host) broadcast(t *txn, e hypervisor.Event) {
	t.afterCommit(func() {
		t.w.mu.Lock()
		defer t.w.mu.Unlock()
		for s := range h.subscribers {
			s.send(e)
		}
	})
}

// send never blocks: a slow reader gets a resync instead of the events that it missed. The caller holds the world's
// lock, so there is only one sender.
func (s *subscriber) send(e hypervisor.Event) {
	if len(s.ch) < cap(s.ch)-1 {
		s.ch <- e
		return
	}
	select {
	case s.ch <- hypervisor.Event{Kind: hypervisor.EventResync}:
	default: // the queue already ends with a resync
	}
}
