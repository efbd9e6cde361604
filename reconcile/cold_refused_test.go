package reconcile_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
)

// movesTo2 moves the only instance cold to kvm2, which refuses to start it.
func (l *lab) movesTo2() {
	l.t.Helper()
	l.wantInstances(1)
	l.applyOnFirst()
	l.world.Inject(sim.Fault{Kind: sim.Fail, Host: "kvm2", Method: "StartDomain"})
	l.asks = []planner.Ask{{Action: planner.AskMigrate, Instance: "instance.vm[0]", Host: "host.kvm2", Cold: true}}
	l.apply()
}

// TestDestinationRefusesToStart: if the destination of a cold migration won't start the guest, it is recorded there as
// stopped and the failure is reported. Later plans can start or move it.
func TestDestinationRefusesToStart(t *testing.T) {
	for _, shared := range []bool{true, false} {
		for name, next := range map[string]func(*lab){
			"it starts there later": func(l *lab) { l.world.ClearFaults("*") },
			"it goes back": func(l *lab) {
				l.asks = []planner.Ask{
					{Action: planner.AskMigrate, Instance: "instance.vm[0]", Host: "host.kvm1", Cold: true},
				}
				l.apply()
			},
		} {
			t.Run(name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					l := newLab(t, 2, shared)
					l.startController()
					defer l.kill()
					l.movesTo2()
					l.checkInvariants()
					in, _ := l.rec.State().Instances.Get("instance.vm[0]")
					var move *state.Operation
					for _, op := range l.rec.State().Operations.All() {
						if op.Action == state.Migrate {
							move = op
						}
					}
					if in.Host != "host.kvm2" || in.Phase != state.Active || move.Phase != state.Failed ||
						!strings.Contains(move.Error, "start: ") || l.runningTotal() != 0 {
						t.Fatalf("%+v\n%s", move, l.dump())
					}
					next(l)
					l.apply()
					l.checkPlanEmpty()
					if l.runningTotal() != 1 {
						t.Errorf("guests run on %v\n%s", l.runningByHost(), l.dump())
					}
				})
			})
		}
	}
}

// TestKillWhileDestinationRefuses kills the controller before and after each step of such a migration.
func TestKillWhileDestinationRefuses(t *testing.T) {
	for name, shared := range map[string]bool{"shared": true, "local": false} {
		s := scenario{name, shared, func(l *lab) { l.wantInstances(1); l.applyOnFirst() }, func(l *lab) {
			l.world.Inject(sim.Fault{Kind: sim.Fail, Host: "kvm2", Method: "StartDomain"})
			l.asks = []planner.Ask{{Action: planner.AskMigrate, Instance: "instance.vm", Host: "host.kvm2", Cold: true}}
		}, 1}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			killAtEach(t, s, func(l *lab) {
				l.world.ClearFaults("*")
				l.apply()
				l.checkPlanEmpty()
			})
		})
	}
}
