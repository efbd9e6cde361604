package libvirt

import (
	"context"
	"testing"
	"testing/synctest"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// TestARebootIsNoOtherChange: who watches a guest must be able to tell them apart.
func TestARebootIsNoOtherChange(t *testing.T) {
	for want, event := range map[hypervisor.EventKind]any{
		hypervisor.EventReboot: &golibvirt.DomainEventCallbackRebootMsg{},
		hypervisor.EventDomain: &golibvirt.DomainEventCallbackLifecycleMsg{},
		"":                     "something else",
	} {
		if _, kind := translateEvent(event); kind != want {
			t.Errorf("%T is %q, want %q", event, kind, want)
		}
	}
}

func TestEndedSubscriberIsForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hub := newEventHub()
		defer hub.close()
		ctx, cancel := context.WithCancel(t.Context())
		hub.subscribe(ctx)
		hub.subscribe(t.Context())
		cancel()
		synctest.Wait()
		hub.mu.Lock()
		defer hub.mu.Unlock()
		if n := len(hub.subscribers); n != 1 {
			t.Errorf("%d subscribers are left", n)
		}
	})
}
