package reconcile_test

import (
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

func TestANamedDestinationIsBinding(t *testing.T) {
	tier.Of(t, tier.CI)
	migrate := func(cold bool) func(*fleet, spec.Address) {
		return func(f *fleet, to spec.Address) {
			f.do(plan.Ask{Action: plan.AskMigrate, Instance: f.only().Address, Host: to, Cold: cold})
		}
	}
	for name, move := range map[string]func(*fleet, spec.Address){
		"live": migrate(false),
		"cold": migrate(true),
		"evacuation": func(f *fleet, to spec.Address) {
			f.world.SetCondition("kvm1", sim.Down)
			f.must(f.c.Fence(f.t.Context(), planner.FenceRequest{Host: "host.kvm1", ByHand: true, By: "test"}))
			_, err := f.c.Evacuate(f.t.Context(), plan.Evacuation{Of: []spec.Address{"host.kvm1"}, To: to}, "test")
			f.must(err)
			time.Sleep(30 * time.Minute)
		},
	} {
		for to, want := range map[spec.Address]spec.Address{"host.kvm2": "host.kvm1", "": "host.kvm3"} {
			t.Run(name+" to "+string(to), func(t *testing.T) {
				inFleetOfThree(t, name == "evacuation", func(t *testing.T, f *fleet) {
					f.wantInstances(1)
					f.applyOnFirst()
					f.must(f.world.Do("fail kvm2 CreateVolume err=refused"))
					f.must(f.world.Do("fail kvm2 DefineDomain err=refused"))
					move(f, to)
					if op := f.lastOperation(state.Migrate); f.only().Host != want || to != "" && op.Phase != state.Failed {
						t.Errorf("the guest is on %s, want %s\n%s", f.only().Host, want, f.dump())
					}
				})
			})
		}
	}
}
