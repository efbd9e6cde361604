package reconcile_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/novaplan/novaplan/spec"
)

// TestAGuestKeepsItsCPU: a new host with a weaker CPU gets no guests that need more features. The plan reports this
// instead of attempting a migration.
func TestAGuestKeepsItsCPU(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		f.startController()
		defer f.kill()
		f.wantInstances(2)
		f.apply()
		late := f.spec.Hosts[0]
		late.Address, late.Name, late.URI = "host.kvm3", "kvm3", "sim://kvm3"
		late.Capabilities = map[string]string{"cpu_model": "x86-64-v2"}
		f.spec.Hosts = append(f.spec.Hosts, late)
		f.apply()
		f.setMode(1, spec.ModeDrain)
		f.setMode(2, spec.ModeDrain)
		plan := f.plan()
		if len(plan.Operations) > 0 || len(plan.Unplaced) != 2 {
			t.Fatalf("%+v", plan.Changes)
		}
		if near := plan.Unplaced[0].Placement.Nearest; near == nil || near.Host != "host.kvm3" ||
			!strings.Contains(near.Message, "lacks x86-64-v3") {
			t.Errorf("%+v", near)
		}
		f.setMode(2, spec.ModeActive)
		f.apply()
		f.checkConverged()
	})
}
