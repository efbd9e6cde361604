package reconcile_test

import (
	"testing"
	"testing/synctest"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// TestADomainHasTheLastRequest: after any operation, the domain's stamp has the ID of the request that caused it.
func TestADomainHasTheLastRequest(t *testing.T) {
	asked := func(a plan.Ask) func(*lab) { a.Instance = "instance.vm"; return ask(a) }
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, true)
		l.startController()
		defer l.kill()
		l.wantInstances(1)
		l.volumes(1024, 0)
		l.apply()
		for _, change := range []struct {
			action state.Action
			do     func(*lab)
		}{
			{state.Stop, func(l *lab) { l.setPower(spec.Stopped) }},
			{state.TakeSnapshot, asked(plan.Ask{Action: plan.AskSnapshot})},
			{state.StartUp, func(l *lab) { l.setPower(spec.Running) }},
			{state.Pause, func(l *lab) { l.setPower(spec.Paused) }},
			{state.Resume, func(l *lab) { l.setPower(spec.Running) }},
			{state.Suspend, func(l *lab) { l.setPower(spec.Suspended) }},
			{state.StartUp, func(l *lab) { l.setPower(spec.Running) }},
			{state.TakeSnapshot, asked(plan.Ask{Action: plan.AskSnapshot})},
			{state.GrowVolume, func(l *lab) { l.volumes(2048, 0) }},
			{state.Reboot, asked(plan.Ask{Action: plan.AskReboot})},
			{state.Migrate, asked(plan.Ask{Action: plan.AskMigrate})},
			{state.Resize, (*lab).grow},
			{state.Detach, func(l *lab) { l.volumes(2048) }},
			{state.Rebuild, (*lab).newImage},
		} {
			change.do(l)
			ids := l.approve()
			if err := l.c.AwaitOperations(t.Context(), ids); err != nil {
				t.Fatal(err)
			}
			op, _ := l.rec.State().Operations.Get(ids[0])
			if op.Action != change.action || op.Phase != state.Done {
				t.Fatalf("%s: %+v", change.action, op)
			}
			for _, d := range l.world.Truth().Domains {
				if d.Stamp.Request != op.Request || op.Request == "" {
					t.Errorf("after %s %s the domain is stamped for %q, want %q",
						change.action, op.Kind, d.Stamp.Request, op.Request)
				}
			}
		}
	})
}
