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
func (f *fleet) movesTo2() {
	f.t.Helper()
	f.wantInstances(1)
	f.applyOnFirst()
	f.kill()
	f.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
		if op.To == "host.kvm2" && step == "trial" && when == operation.After {
			f.world.Inject(sim.Fault{Kind: sim.Fail, Host: "kvm2", Method: "StartDomain"})
		}
	}
	f.startController()
	f.asks = []plan.Ask{{Action: plan.AskMigrate, Instance: "instance.vm[0]", Host: "host.kvm2", Cold: true}}
	f.apply()
}

// TestGuestThatCannotStartThereStays: it runs on its source again, with the disks that it had.
func TestGuestThatCannotStartThereStays(t *testing.T) {
	for _, shared := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(t, 2, shared)
			f.startController()
			defer f.kill()
			f.wantInstances(1)
			f.applyOnFirst()
			before, _ := f.rec.State().Instances.Get("instance.vm[0]")
			written, err := f.world.WriteDisk("kvm1", before.UUID, 0, 7)
			f.must(err)
			f.world.Inject(sim.Fault{Kind: sim.Fail, Host: "kvm2", Method: "StartDomain"})
			f.asks = []plan.Ask{{Action: plan.AskMigrate, Instance: before.Address, Cold: true}}
			f.apply()
			f.checkInvariants()
			f.checkPlanEmpty()
			after, _ := f.rec.State().Instances.Get("instance.vm[0]")
			sees, err := f.world.ReadDisk("kvm1", before.UUID, 0)
			if err != nil || sees != written || !slices.Equal(after.Disks, before.Disks) ||
				f.runningByHost()["kvm1"] != 1 {
				t.Errorf("it sees %v, %v\n%s", sees, err, f.dump())
			}
		})
	}
}

// TestDestinationRefusesToStart: if the destination won't start the guest after the trial, it is recorded there as
// stopped and the failure is reported. Later plans can start or move it.
func TestDestinationRefusesToStart(t *testing.T) {
	for _, shared := range []bool{true, false} {
		for name, next := range map[string]func(*fleet){
			"it starts there later": func(f *fleet) { f.world.ClearFaults("*") },
			"it goes back": func(f *fleet) {
				f.asks = []plan.Ask{
					{Action: plan.AskMigrate, Instance: "instance.vm[0]", Host: "host.kvm1", Cold: true},
				}
				f.apply()
			},
		} {
			t.Run(name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					f := newFleet(t, 2, shared)
					f.startController()
					defer f.kill()
					f.movesTo2()
					f.checkInvariants()
					in, _ := f.rec.State().Instances.Get("instance.vm[0]")
					var move *state.Operation
					for _, op := range f.rec.State().Operations.All() {
						if op.Action == state.Migrate {
							move = op
						}
					}
					if in.Host != "host.kvm2" || in.Phase != state.Active || move.Phase != state.Failed ||
						!strings.Contains(move.Error, "start: ") || f.runningTotal() != 0 {
						t.Fatalf("%+v\n%s", move, f.dump())
					}
					next(f)
					f.apply()
					f.checkPlanEmpty()
					if f.runningTotal() != 1 {
						t.Errorf("guests run on %v\n%s", f.runningByHost(), f.dump())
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
		s := scenario{name, shared, func(f *fleet) { f.wantInstances(1); f.applyOnFirst() }, func(f *fleet) {
			f.world.Inject(sim.Fault{Kind: sim.Fail, Host: "kvm2", Method: "StartDomain"})
			f.asks = []plan.Ask{{Action: plan.AskMigrate, Instance: "instance.vm", Host: "host.kvm2", Cold: true}}
		}, 1}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			killAtEach(t, s, func(f *fleet) {
				f.world.ClearFaults("*")
				f.apply()
				f.checkPlanEmpty()
			})
		})
	}
}
