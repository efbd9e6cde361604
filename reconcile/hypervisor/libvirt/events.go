package libvirt

import (
	"context"
	"sync"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// watchedEvents are the libvirt events that signal a reboot, or a change of a domain's power, definition or job.
var watchedEvents = []golibvirt.DomainEventID{
	golibvirt.DomainEventIDLifecycle,
	golibvirt.DomainEventIDReboot,
	golibvirt.DomainEventIDIoErrorReason,
	golibvirt.DomainEventIDJobCompleted,
	golibvirt.DomainEventIDMetadataChange,
}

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
	for _, id := range watchedEvents {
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

// eventHub distributes events to any number of subscribers.
type eventHub struct {
	mu          sync.Mutex
	subscribers map[*subscriber]struct{}
	subscribed  bool
	closed      chan struct{}
	closeOnce   sync.Once
}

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

func (b *eventHub) wasSubscribed() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.subscribed
}

func (b *eventHub) publish(event hypervisor.Event) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for s := range b.subscribers {
		s.add(event)
	}
}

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
	for _, waiting := range s.pending {
		if waiting == event {
			return
		}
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
