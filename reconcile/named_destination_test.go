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
	migrate := func(cold bool) func(*lab, spec.Address) {
		return func(l *lab, to spec.Address) {
			l.do(plan.Ask{Action: plan.AskMigrate, Instance: l.only().Address, Host: to, Cold: cold})
		}
	}
	for name, move := range map[string]func(*lab, spec.Address){
		"live": migrate(false),
		"cold": migrate(true),
		"evacuation": func(l *lab, to spec.Address) {
			l.world.SetCondition("kvm1", sim.Down)
			l.must(l.c.Fence(l.t.Context(), planner.FenceRequest{Host: "host.kvm1", ByHand: true, By: "test"}))
			_, err := l.c.Evacuate(l.t.Context(), planner.Evacuation{Of: []spec.Address{"host.kvm1"}, To: to}, "test")
			l.must(err)
			time.Sleep(30 * time.Minute)
		},
	} {
		for to, want := range map[spec.Address]spec.Address{"host.kvm2": "host.kvm1", "": "host.kvm3"} {
			t.Run(name+" to "+string(to), func(t *testing.T) {
				inLabOfThree(t, name == "evacuation", func(t *testing.T, l *lab) {
					l.wantInstances(1)
					l.applyOnFirst()
					l.must(l.world.Do("fail kvm2 CreateVolume err=refused"))
					l.must(l.world.Do("fail kvm2 DefineDomain err=refused"))
					move(l, to)
					if op := l.lastOperation(state.Migrate); l.only().Host != want || to != "" && op.Phase != state.Failed {
						t.Errorf("the guest is on %s, want %s\n%s", l.only().Host, want, l.dump())
					}
				})
			})
		}
	}
}
