package reconcile_test

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// TestHostDiesWhileCopying: a host dies permanently and leaves partial or complete disk copies on shared storage. They
// must be cleaned up.
func TestHostDiesWhileCopying(t *testing.T) {
	for _, c := range []struct {
		name   string
		action state.Action
		at     string
		begin  func(*fleet)
	}{
		{"resize, before its copies count", state.Resize, "kept", (*fleet).growRevertibly},
		{"resize, before it is defined", state.Resize, "define", (*fleet).growRevertibly},
		{"resize, before it is seen to run", state.Resize, "verify", (*fleet).growRevertibly},
		{"resize without copies", state.Resize, "define", (*fleet).grow},
		{"shelve", state.Shelve, "verify", func(f *fleet) { f.setPower(spec.Shelved) }},
		{"snapshot", state.SnapshotOrBackup,
			"verify", ask(plan.Ask{Action: plan.AskSnapshot, Instance: "instance.vm[0]"})},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t, 2, true)
				var once sync.Once
				var died atomic.Bool
				f.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
					if op.Action == c.action && step == c.at && when == operation.Before {
						once.Do(func() { f.world.SetCondition("kvm1", sim.Down); died.Store(true) })
					}
				}
				f.startController()
				defer f.kill()
				f.wantInstances(1)
				f.applyOnFirst()
				c.begin(f)
				f.approve()
				time.Sleep(30 * time.Minute)
				if !died.Load() {
					t.Fatalf("no host died\n%s", f.dump())
				}
				f.spec.Instances[0].Flavor, f.spec.Instances[0].Resize = "flavor.small", nil
				f.setPower(spec.Running)
				f.setMode(1, spec.ModeFenced)
				f.approve()
				time.Sleep(30 * time.Minute)
				f.apply()
				f.checkPlanEmpty()
				f.passDays(3)
				f.checkPlanEmpty()
				if f.runningTotal() != 1 || f.rec.State().Trash.Len() > 0 || t.Failed() {
					t.Errorf("guests run on %v, %d things in the trash\n%s",
						f.runningByHost(), f.rec.State().Trash.Len(), f.dump())
				}
			})
		})
	}
}
