package libvirt

import (
	"context"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// Events implements hypervisor.Facts. Identical pending events are merged, so a slow receiver needs little memory and
// misses nothing.
func (h *host) Events(ctx context.Context) (<-chan hypervisor.Event, error) {
	events, first := h.events.subscribe(ctx)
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
	if h.events.wasSubscribed() {
		go h.forwardEvents(s)
	}
	if reconnected {
		h.events.publish(hypervisor.Event{Kind: hypervisor.EventResync})
	}
}

// forwardEvents subscribes to a session's events and publishes them until the session ends. A failed subscription is
// retried only by the next session.
func (h *host) forwardEvents(s *session) {
	if !s.listening.CompareAndSwap(false, true) {
		return
	}
	for _, id := range watchedEvents() {
		// The library ignores its domain argument, so this subscribes to the events of all domains.
		events, err := s.rpc.SubscribeEvents(context.Background(), id, nil)
		if err != nil {
			h.opts.Logger.Debug("events not available", "event", int(id), "error", err)
			continue
		}
		go func() {
			for event := range events { // drain until closed, or the library leaks its sender
				if dom, kind := translateEvent(event); kind != "" {
					h.events.publish(hypervisor.Event{Kind: kind, UUID: uuidText(dom.UUID)})
				}
			}
		}()
	}
	// Changes made before the subscription completed can only be found by observing the host.
	h.events.publish(hypervisor.Event{Kind: hypervisor.EventResync})
	<-s.done()
	if !s.isReplaced() { // otherwise its successor delivers the events already
		h.events.publish(hypervisor.Event{Kind: hypervisor.EventLost})
	}
}

// watchedEvents lists the libvirt events that signal a reboot, or a change of a domain's power, definition or job.
func watchedEvents() []golibvirt.DomainEventID {
	return []golibvirt.DomainEventID{
		golibvirt.DomainEventIDLifecycle,
		golibvirt.DomainEventIDReboot,
		golibvirt.DomainEventIDIoErrorReason,
		golibvirt.DomainEventIDJobCompleted,
		golibvirt.DomainEventIDMetadataChange,
	}
}

// translateEvent returns the domain and the kind of a libvirt event. The kind is "" for events that aren't watched.
func translateEvent(event any) (golibvirt.Domain, hypervisor.EventKind) {
	switch e := event.(type) {
	case *golibvirt.DomainEventCallbackLifecycleMsg:
		return e.Msg.Dom, hypervisor.EventDomain
	case *golibvirt.DomainEventCallbackRebootMsg:
		return e.Msg.Dom, hypervisor.EventReboot
	case *golibvirt.DomainEventCallbackIOErrorReasonMsg:
		return e.Msg.Dom, hypervisor.EventDomain
	case *golibvirt.DomainEventCallbackJobCompletedMsg:
		return e.Dom, hypervisor.EventDomain
	case *golibvirt.DomainEventCallbackMetadataChangeMsg:
		return e.Dom, hypervisor.EventDomain
	}
	return golibvirt.Domain{}, ""
}
