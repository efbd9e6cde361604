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
		begin  func(*lab)
	}{
		{"resize, before its copies count", state.Resize, "kept", (*lab).growRevertibly},
		{"resize, before it is defined", state.Resize, "define", (*lab).growRevertibly},
		{"resize, before it is seen to run", state.Resize, "verify", (*lab).growRevertibly},
		{"resize without copies", state.Resize, "define", (*lab).grow},
		{"shelve", state.Shelve, "verify", func(l *lab) { l.setPower(spec.Shelved) }},
		{"snapshot", state.TakeSnapshot,
			"verify", ask(plan.Ask{Action: plan.AskSnapshot, Instance: "instance.vm[0]"})},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, 2, true)
				var once sync.Once
				var died atomic.Bool
				l.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
					if op.Action == c.action && step == c.at && when == operation.Before {
						once.Do(func() { l.world.SetCondition("kvm1", sim.Down); died.Store(true) })
					}
				}
				l.startController()
				defer l.kill()
				l.wantInstances(1)
				l.applyOnFirst()
				c.begin(l)
				l.approve()
				time.Sleep(30 * time.Minute)
				if !died.Load() {
					t.Fatalf("no host died\n%s", l.dump())
				}
				l.spec.Instances[0].Flavor, l.spec.Instances[0].Resize = "flavor.small", nil
				l.setPower(spec.Running)
				l.setMode(1, spec.ModeFenced)
				l.approve()
				time.Sleep(30 * time.Minute)
				l.apply()
				l.checkPlanEmpty()
				l.passDays(3)
				l.checkPlanEmpty()
				if l.runningTotal() != 1 || l.rec.State().Trash.Len() > 0 || t.Failed() {
					t.Errorf("guests run on %v, %d things in the trash\n%s",
						l.runningByHost(), l.rec.State().Trash.Len(), l.dump())
				}
			})
		})
	}
}
