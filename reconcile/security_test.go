package reconcile_test

import (
	"testing"
	"testing/synctest"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
)

func portsOf(f hypervisor.Filter) []int {
	var ports []int
	for _, r := range f.Rules {
		if !r.IPv6 && !r.Out {
			ports = append(ports, r.FirstPort)
		}
	}
	return ports
}

// TestRulesReachAHostThatWasAway: the rules changed while it didn't answer; the next plan brings them.
func TestRulesReachAHostThatWasAway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		f.startController()
		defer f.kill()
		f.wantInstances(4)
		f.secure(80)
		f.apply()
		f.world.SetCondition("kvm1", sim.Cut)
		f.secure(443)
		f.apply()
		f.world.SetCondition("kvm1", sim.Up)
		if p := f.plan(); len(p.Operations) != 2 || p.Summary.Interrupt > 0 {
			t.Errorf("when it is back: %+v", p.Changes)
		}
		f.apply()
		f.checkConverged()
		f.checkFilters()
	})
}
