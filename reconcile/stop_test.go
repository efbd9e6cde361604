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
				l := newLab(t, 1, false)
				l.world = sim.New(sim.Options{Latency: time.Millisecond, Shutdown: shutdown})
				l.startController()
				defer l.kill()
				l.wantInstances(1)
				l.apply()
				if name == "not told" {
					l.world.Inject(sim.Fault{Kind: sim.Drop, Method: "event"})
				}
				l.setPower(spec.Stopped)
				l.apply()
				if took := l.durationOf(state.Stop); took < shutdown || took > shutdown+late {
					t.Errorf("took %s, want at most %s more than %s", took, late, shutdown)
				}
			})
		})
	}
}

func TestASlowPowerCutSucceeds(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.wantInstances(1)
		l.apply()
		const slow = 25 * time.Second
		l.world.Inject(sim.Fault{Kind: sim.Delay, Method: "DestroyDomain", After: slow})
		l.do(plan.Ask{Action: plan.AskReboot, Instance: "instance.vm", Hard: true})
		if took := l.durationOf(state.Reboot); took < slow || l.runningTotal() != 1 {
			t.Errorf("it took %s\n%s", took, l.dump())
		}
	})
}

// durationOf returns how long the one operation of that action was under way.
func (l *lab) durationOf(action state.Action) (took time.Duration) {
	for _, op := range l.rec.State().Operations.All() {
		if op.Action == action {
			took = op.Ended.Sub(op.Started)
		}
	}
	return took
}

// TestAbortedReboot: a guest that was shut down for a reboot is started again even if the command is aborted.
func TestAbortedReboot(t *testing.T) {
	for _, after := range []time.Duration{time.Second, 9 * time.Second, time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t, 1, true)
			l.world = sim.New(sim.Options{Shutdown: 10 * time.Second})
			l.startController()
			defer l.kill()
			l.wantInstances(1)
			l.apply()
			ask(plan.Ask{Action: plan.AskReboot, Instance: "instance.vm"})(l)
			ids := l.approve()
			time.Sleep(after)
			l.c.Abort()
			if err := l.c.AwaitOperations(t.Context(), ids); err != nil {
				t.Fatal(err)
			}
			time.Sleep(5 * time.Minute)
			if l.runningTotal() != 1 {
				t.Errorf("aborted after %s, and it is off\n%s", after, l.dump())
			}
		})
	}
}

// TestRefusedReboot: its host doesn't start the guest again. The reboot has failed, and the next plan starts it.
func TestRefusedReboot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 1, true)
		l.startController()
		defer l.kill()
		l.wantInstances(1)
		l.apply()
		l.world.Inject(sim.Fault{Kind: sim.Fail, Method: "StartDomain", Times: 2})
		ask(plan.Ask{Action: plan.AskReboot, Instance: "instance.vm"})(l)
		l.apply()
		if op := l.lastOperation(state.Reboot); op.Phase != state.Failed {
			t.Errorf("it is %s\n%s", op.Phase, l.dump())
		}
		l.apply()
		l.checkPlanEmpty()
		if l.runningTotal() != 1 {
			t.Errorf("it is off\n%s", l.dump())
		}
	})
}
