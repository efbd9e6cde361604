package libvirt

import (
	"context"
	"sync"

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
	h.subscribe(h.background, s)
	// Changes made before the subscription completed can only be found by observing the host.
	h.events.publish(hypervisor.Event{Kind: hypervisor.EventResync})
	<-s.done()
	if !s.isReplaced() { // otherwise its successor delivers the events already
		h.events.publish(hypervisor.Event{Kind: hypervisor.EventLost})
	}
}

// subscription is a session's subscription to events.
type subscription struct {
	once     sync.Once
	done     chan struct{}
	complete bool // libvirt has accepted every kind of event; valid after done
}

// subscribe subscribes to a session's events, once. It reports whether all of them arrive from now on.
func (h *host) subscribe(ctx context.Context, s *session) bool {
	sub := &s.subscription
	sub.once.Do(func() {
		sub.done = make(chan struct{})
		go func() {
			defer close(sub.done)
			ids := watchedEvents()
			sub.complete = runConcurrently(len(ids), callSlots, func(i int) error {
				return s.do(h.background, h.opts.CallTimeout, func(*golibvirt.Libvirt) error { return h.listen(s, ids[i]) })
			}) == nil
		}()
	})
	select {
	case <-sub.done:
		return sub.complete
	case <-ctx.Done():
		return false
	}
}

// listen passes one kind of event on to the cache and the subscribers.
func (h *host) listen(s *session, id golibvirt.DomainEventID) error {
	// The library ignores its domain argument, so this subscribes to the events of all domains.
	events, err := s.rpc.SubscribeEvents(context.Background(), id, nil)
	if err != nil {
		h.opts.Logger.Debug("events not available", "event", int(id), "error", err)
		return err
	}
	go func() {
		for event := range events { // drain until closed, or the library leaks its sender
			dom, kind := translateEvent(event)
			if s.domains.forget(dom.UUID); kind != "" {
				h.events.publish(hypervisor.Event{Kind: kind, UUID: uuidText(dom.UUID)})
			}
		}
	}()
	return nil
}

// watchedEvents lists the libvirt events that signal a reboot, or a change of a domain's power, definition or job.
func watchedEvents() []golibvirt.DomainEventID {
	return []golibvirt.DomainEventID{
		golibvirt.DomainEventIDLifecycle,
		golibvirt.DomainEventIDReboot,
		golibvirt.DomainEventIDIoErrorReason,
		golibvirt.DomainEventIDJobCompleted,
		golibvirt.DomainEventIDMetadataChange,
		golibvirt.DomainEventIDMigrationIteration,
		golibvirt.DomainEventIDTunable,
	}
}

// translateEvent returns the domain and the kind of a libvirt event. The kind is "" if subscribers need not know.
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
	case *golibvirt.DomainEventCallbackMigrationIterationMsg:
		return e.Dom, ""
	case *golibvirt.DomainEventCallbackTunableMsg:
		return e.Dom, hypervisor.EventDomain
	case *golibvirt.DomainEventCallbackMetadataChangeMsg:
		return e.Dom, hypervisor.EventDomain
	}
	return golibvirt.Domain{}, ""
}
