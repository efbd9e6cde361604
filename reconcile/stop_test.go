package reconcile_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// TestStopEndsWithTheGuest: a stop finishes as soon as the host sends an event, and falls back to polling if there is
// none.
func TestStopEndsWithTheGuest(t *testing.T) {
	const shutdown = 10 * time.Second
	for name, late := range map[string]time.Duration{
		"told": 20 * time.Millisecond, "not told": 600 * time.Millisecond,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t, 1, false)
				f.world = sim.New(sim.Options{Latency: time.Millisecond, Shutdown: shutdown})
				f.startController()
				defer f.kill()
				f.wantInstances(1)
				f.apply()
				if name == "not told" {
					f.world.Inject(sim.Fault{Kind: sim.Drop, Method: "event"})
				}
				f.setPower(spec.Stopped)
				f.apply()
				if took := f.durationOf(state.Stop); took < shutdown || took > shutdown+late {
					t.Errorf("took %s, want at most %s more than %s", took, late, shutdown)
				}
			})
		})
	}
}

func TestASlowPowerCutSucceeds(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		f.wantInstances(1)
		f.apply()
		const slow = 25 * time.Second
		f.world.Inject(sim.Fault{Kind: sim.Delay, Method: "DestroyDomain", After: slow})
		f.do(plan.Ask{Action: plan.AskReboot, Instance: "instance.vm", Hard: true})
		if took := f.durationOf(state.Reboot); took < slow || f.runningTotal() != 1 {
			t.Errorf("it took %s\n%s", took, f.dump())
		}
	})
}

// TestAbortedReboot: a guest that was shut down for a reboot is started again even if the command is aborted.
func TestAbortedReboot(t *testing.T) {
	for _, after := range []time.Duration{time.Second, 9 * time.Second, time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(t, 1, true)
			f.world = sim.New(sim.Options{Shutdown: 10 * time.Second})
			f.startController()
			defer f.kill()
			f.wantInstances(1)
			f.apply()
			ask(plan.Ask{Action: plan.AskReboot, Instance: "instance.vm"})(f)
			ids := f.approve()
			time.Sleep(after)
			f.c.Abort()
			if err := f.c.AwaitOperations(t.Context(), ids); err != nil {
				t.Fatal(err)
			}
			time.Sleep(5 * time.Minute)
			if f.runningTotal() != 1 {
				t.Errorf("aborted after %s, and it is off\n%s", after, f.dump())
			}
		})
	}
}

// TestRefusedReboot: its host doesn't start the guest again. The reboot has failed, and the next plan starts it.
func TestRefusedReboot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 1, true)
		f.startController()
		defer f.kill()
		f.wantInstances(1)
		f.apply()
		f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "StartDomain", Times: 2})
		ask(plan.Ask{Action: plan.AskReboot, Instance: "instance.vm"})(f)
		f.apply()
		if op := f.lastOperation(state.Reboot); op.Phase != state.Failed {
			t.Errorf("it is %s\n%s", op.Phase, f.dump())
		}
		f.apply()
		f.checkPlanEmpty()
		if f.runningTotal() != 1 {
			t.Errorf("it is off\n%s", f.dump())
		}
	})
}
