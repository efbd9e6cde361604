package reconcile_test

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
)

// TestColdMigrationPassesTheControllerOnlyIfItMust moves a guest without a config drive, and counts its downloads.
func TestColdMigrationPassesTheControllerOnlyIfItMust(t *testing.T) {
	for name, c := range map[string]struct {
		fault   sim.Fault
		relayed bool
	}{
		"untested route": {sim.Fault{Kind: sim.Fail, Method: "FindRoute"}, false},
		"broken once":    {sim.Fault{Kind: sim.Lose, Method: "SendVolume", Times: 1}, false},
		"no route":       {sim.Fault{Kind: sim.Fail, Method: "FindRoute", Err: &hypervisor.RouteError{}}, true},
		"refused":        {sim.Fault{Kind: sim.Fail, Method: "SendVolume"}, true},
		"always broken":  {sim.Fault{Kind: sim.Drop, Method: "SendVolume"}, true},
	} {
		t.Run(name, func(t *testing.T) {
			inFleet(t, func(t *testing.T, f *fleet) {
				def := strangerWithOneDisk()
				f.wantAdopted(def)
				f.apply()
				written := f.workByHand("kvm1", def.UUID, 7)
				f.world.Inject(c.fault)
				f.world.Inject(sim.Fault{Kind: sim.Delay, Host: "kvm2", Method: "DownloadVolume"})
				var warned atomic.Bool
				progress := f.c.Follow(t.Context())
				go func() {
					for p := range progress {
						if strings.Contains(p.Message, "goes through the controller, because kvm1 can't send it") {
							warned.Store(true)
						}
					}
				}()
				f.do(plan.Ask{Action: plan.AskMigrate, Instance: "instance.old1", Cold: true})
				f.checkGuestSees("instance.old1", written)
				synctest.Wait()
				relayed := f.world.TriggeredFaults()[sim.Delay] > 0
				if relayed != c.relayed || warned.Load() != relayed || f.instanceOf(def).Host != "host.kvm2" {
					t.Errorf("through the controller: %v, with a warning: %v\n%s", relayed, warned.Load(), f.dump())
				}
			})
		})
	}
}
