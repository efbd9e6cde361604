package reconcile_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
)

// movesTo2 moves the only instance cold to kvm2, which passes the trial and then refuses to start it.
func (l *lab) movesTo2() {
	l.t.Helper()
	l.wantInstances(1)
	l.applyOnFirst()
	l.kill()
	l.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
		if op.To == "host.kvm2" && step == "trial" && when == operation.After {
			l.world.Inject(sim.Fault{Kind: sim.Fail, Host: "kvm2", Method: "StartDomain"})
		}
	}
	l.startController()
	l.asks = []plan.Ask{{Action: plan.AskMigrate, Instance: "instance.vm[0]", Host: "host.kvm2", Cold: true}}
	l.apply()
}

// TestGuestThatCannotStartThereStays: it runs on its source again, with the disks that it had.
func TestGuestThatCannotStartThereStays(t *testing.T) {
	for _, shared := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t, 2, shared)
			l.startController()
			defer l.kill()
			l.wantInstances(1)
			l.applyOnFirst()
			before, _ := l.rec.State().Instances.Get("instance.vm[0]")
			written, err := l.world.WriteDisk("kvm1", before.UUID, 0, 7)
			l.must(err)
			l.world.Inject(sim.Fault{Kind: sim.Fail, Host: "kvm2", Method: "StartDomain"})
			l.asks = []plan.Ask{{Action: plan.AskMigrate, Instance: before.Address, Cold: true}}
			l.apply()
			l.checkInvariants()
			l.checkPlanEmpty()
			after, _ := l.rec.State().Instances.Get("instance.vm[0]")
			sees, err := l.world.ReadDisk("kvm1", before.UUID, 0)
			if err != nil || sees != written || !slices.Equal(after.Disks, before.Disks) ||
				l.runningByHost()["kvm1"] != 1 {
				t.Errorf("it sees %v, %v\n%s", sees, err, l.dump())
			}
		})
	}
}

// TestDestinationRefusesToStart: if the destination won't start the guest after the trial, it is recorded there as
// stopped and the failure is reported. Later plans can start or move it.
func TestDestinationRefusesToStart(t *testing.T) {
	for _, shared := range []bool{true, false} {
		for name, next := range map[string]func(*lab){
			"it starts there later": func(l *lab) { l.world.ClearFaults("*") },
			"it goes back": func(l *lab) {
				l.asks = []plan.Ask{
					{Action: plan.AskMigrate, Instance: "instance.vm[0]", Host: "host.kvm1", Cold: true},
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

// TestKillWhileDestinationRefuses kills the controller before and after each step of a migration whose trial fails.
func TestKillWhileDestinationRefuses(t *testing.T) {
	tier.Of(t, tier.Quick, tier.CI)
	for name, shared := range map[string]bool{"shared": true, "local": false} {
		s := scenario{name, shared, func(l *lab) { l.wantInstances(1); l.applyOnFirst() }, func(l *lab) {
			l.world.Inject(sim.Fault{Kind: sim.Fail, Host: "kvm2", Method: "StartDomain"})
			l.asks = []plan.Ask{{Action: plan.AskMigrate, Instance: "instance.vm", Host: "host.kvm2", Cold: true}}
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
