//go:build lab

package libvirt_test

import (
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/labtest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

func TestSaveNeedsRoomOnTheSystemDisk(t *testing.T) {
	tier.Of(t, tier.All)
	lab := labtest.Up(t, 1, labtest.Traits("kvm1", "var=16M"))
	lab.Boot("kvm1", labtest.Guest{Name: "large", Counter: true, Shared: true})
	id := strings.TrimSpace(lab.Virsh("kvm1", "domuuid", "large"))
	wantError(t, "save", openHost(t, "kvm1", lab.Hosts[0].URI).SaveDomain(t.Context(), id), hypervisor.ErrNoSpace)
	if state := lab.Virsh("kvm1", "domstate", "--reason", "large"); !strings.Contains(state, "running (booted)") {
		t.Errorf("the guest was disturbed: %s", state)
	}
}
