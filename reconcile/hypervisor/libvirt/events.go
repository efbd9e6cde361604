package libvirt

import (
	"context"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/eventhub"
)

// Events implements hypervisor.Facts. Identical pending events are merged, so a slow receiver needs little memory and
// misses nothing.
func (h *host) Events(ctx context.Context) (<-chan hypervisor.Event, error) {
	events, first := h.events.Subscribe(ctx)
	if !first {
		return events, nil
	}
	h.supervisor.mu.Lock()
	live := h.supervisor.live
	h.supervisor.mu.Unlock()
	if live != nil {
		go h.forwardEvents(live) // onSession does this for later sessions
	}
	return events, nil
}

// onSession is called for each session that the supervisor opens. reconnected is false for the first one.
func (h *host) onSession(s *session, reconnected bool) {
	if h.events.WasSubscribed() {
		go h.forwardEvents(s)
	}
	if reconnected {
		h.events.Publish(hypervisor.Event{Kind: hypervisor.EventResync})
	}
}

// forwardEvents subscribes to a session's events and publishes them until the session ends. A failed subscription is
// retried only by the next session.
func (h *host) forwardEvents(s *session) {
	if !s.listening.CompareAndSwap(false, true) {
		return
	}
	for _, id := range eventhub.Watched() {
		// The library ignores its domain argument, so this subscribes to the events of all domains.
		events, err := s.rpc.SubscribeEvents(context.Background(), id, nil)
		if err != nil {
			h.opts.Logger.Debug("events not available", "event", int(id), "error", err)
			continue
		}
		go func() {
			for event := range events { // drain until closed, or the library leaks its sender
				if dom, kind := eventhub.Translate(event); kind != "" {
					h.events.Publish(hypervisor.Event{Kind: kind, UUID: uuidText(dom.UUID)})
				}
			}
		}()
	}
	// Changes made before the subscription completed can only be found by observing the host.
	h.events.Publish(hypervisor.Event{Kind: hypervisor.EventResync})
	<-s.done()
	if !s.isReplaced() { // otherwise its successor delivers the events already
		h.events.Publish(hypervisor.Event{Kind: hypervisor.EventLost})
	}
}
