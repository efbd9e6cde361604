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
	asked := func(a plan.Ask) func(*fleet) { a.Instance = "instance.vm"; return ask(a) }
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		f.startController()
		defer f.kill()
		f.wantInstances(1)
		f.volumes(1024, 0)
		f.apply()
		for _, change := range []struct {
			action state.Action
			do     func(*fleet)
		}{
			{state.Stop, func(f *fleet) { f.setPower(spec.Stopped) }},
			{state.SnapshotOrBackup, asked(plan.Ask{Action: plan.AskSnapshot})},
			{state.StartUp, func(f *fleet) { f.setPower(spec.Running) }},
			{state.Pause, func(f *fleet) { f.setPower(spec.Paused) }},
			{state.Resume, func(f *fleet) { f.setPower(spec.Running) }},
			{state.Suspend, func(f *fleet) { f.setPower(spec.Suspended) }},
			{state.StartUp, func(f *fleet) { f.setPower(spec.Running) }},
			{state.SnapshotOrBackup, asked(plan.Ask{Action: plan.AskSnapshot})},
			{state.GrowVolume, func(f *fleet) { f.volumes(2048, 0) }},
			{state.Reboot, asked(plan.Ask{Action: plan.AskReboot})},
			{state.Migrate, asked(plan.Ask{Action: plan.AskMigrate})},
			{state.Resize, (*fleet).grow},
			{state.Detach, func(f *fleet) { f.volumes(2048) }},
			{state.RebuildOrRestore, (*fleet).newImage},
		} {
			change.do(f)
			ids := f.approve()
			if err := f.c.AwaitOperations(t.Context(), ids); err != nil {
				t.Fatal(err)
			}
			op, _ := f.rec.State().Operations.Get(ids[0])
			if op.Action != change.action || op.Phase != state.Done {
				t.Fatalf("%s: %+v", change.action, op)
			}
			for _, d := range f.world.Truth().Domains {
				if d.Stamp.Request != op.Request || op.Request == "" {
					t.Errorf("after %s %s the domain is stamped for %q, want %q",
						change.action, op.Kind, d.Stamp.Request, op.Request)
				}
			}
		}
	})
}
