package eventhub

import (
	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// Watched lists the libvirt events that signal a reboot, or a change of a domain's power, definition or job.
func Watched() []golibvirt.DomainEventID {
	return []golibvirt.DomainEventID{
		golibvirt.DomainEventIDLifecycle,
		golibvirt.DomainEventIDReboot,
		golibvirt.DomainEventIDIoErrorReason,
		golibvirt.DomainEventIDJobCompleted,
		golibvirt.DomainEventIDMetadataChange,
	}
}

// Translate returns the domain and the kind of a libvirt event. The kind is "" for events that aren't watched.
func Translate(event any) (golibvirt.Domain, hypervisor.EventKind) {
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
