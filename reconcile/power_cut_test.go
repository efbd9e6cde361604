package reconcile_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// withSlowGuest runs a test on one running guest that takes so long to shut down.
func withSlowGuest(t *testing.T, shutdown time.Duration, test func(*lab)) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, true)
		l.world = sim.New(sim.Options{Shutdown: shutdown})
		l.opts.Times.Poll = 5 * time.Second
		l.startController()
		defer l.kill()
		l.wantInstances(1)
		l.apply()
		test(l)
	})
}

// shutdowns are the changes that shut a guest down, and give nobody's word to cut its power.
var shutdowns = map[state.Action]func(*lab){
	state.Stop:    func(l *lab) { l.setPower(spec.Stopped) },
	state.Shelve:  func(l *lab) { l.setPower(spec.Shelved) },
	state.Resize:  (*lab).grow,
	state.Reboot:  ask(plan.Ask{Action: plan.AskReboot, Instance: "instance.vm"}),
	state.Migrate: ask(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm", Cold: true}),
}

// wantCut applies, and fails unless the plan announces a cut after a minute and the operation makes it, or neither.
func (l *lab) wantCut(action state.Action, want bool) *state.Operation {
	l.t.Helper()
	wanted := l.copySpec()
	p, _, err := l.c.Plan(l.t.Context(), &wanted, plan.Options{Asks: l.asks})
	l.must(err)
	if shown := strings.Contains(fmt.Sprint(p.Changes), "power cut if still on after 1m"); shown != want {
		l.t.Errorf("%s: the plan shows a cut: %t\n%+v", action, shown, p.Changes)
	}
	l.apply()
	op := l.lastOperation(action)
	if slices.Contains(op.Steps, state.StepForced) != want || want && op.Phase != state.Done {
		l.t.Errorf("%s: want a cut: %t, got %+v", action, want, op)
	}
	return op
}

func TestPowerIsCutOnlyOnSomebodysWord(t *testing.T) {
	tier.Of(t, tier.CI)
	for action, change := range shutdowns {
		withSlowGuest(t, 9*time.Minute, func(l *lab) {
			if change(l); l.wantCut(action, false).Phase != state.Done {
				l.t.Errorf("the %s didn't wait\n%s", action, l.dump())
			}
		})
		withSlowGuest(t, time.Hour, func(l *lab) {
			change(l)
			op := l.wantCut(action, false)
			if op.Phase != state.Failed || !strings.Contains(op.Error, "within 10m, and is left running") ||
				!strings.Contains(op.Error, " -hard ") || l.runningTotal() != 1 ||
				l.durationOf(action) > 11*time.Minute {
				l.t.Errorf("%s: %+v\n%s", action, op, l.dump())
			}
			l.checkInvariants()
		})
		withSlowGuest(t, time.Hour, func(l *lab) {
			l.spec.Instances[0].ShutdownTimeoutWritten = true
			l.apply()
			change(l)
			l.wantCut(action, true)
		})
	}
	for action, change := range map[state.Action]func(*lab){
		state.Terminate: func(l *lab) { l.wantInstances(0) },
		state.Rebuild:   (*lab).newImage,
		state.Rescue:    (*lab).rescue,
	} {
		withSlowGuest(t, time.Hour, func(l *lab) {
			change(l)
			l.wantCut(action, true)
		})
	}
}

func TestHardStopOvertakesAStopOfTheBlock(t *testing.T) {
	tier.Of(t, tier.CI)
	withSlowGuest(t, time.Hour, func(l *lab) {
		l.setPower(spec.Stopped)
		l.approve()
		time.Sleep(2 * time.Minute)
		l.askOfFirst(plan.Ask{Action: plan.AskStop, Record: true, Hard: true}, time.Minute)
		if l.runningTotal() != 0 {
			l.t.Errorf("the hard stop waits\n%s", l.dump())
		}
		l.checkConverged()
	})
}

func TestWrittenTimeoutEndsAWaitThatHasBegun(t *testing.T) {
	tier.Of(t, tier.CI)
	withSlowGuest(t, time.Hour, func(l *lab) {
		l.setPower(spec.Stopped)
		l.approve()
		l.spec.Instances[0].ShutdownTimeout = 2 * time.Minute
		time.Sleep(time.Minute)
		l.approve()
		if time.Sleep(2 * time.Minute); l.runningTotal() != 0 {
			l.t.Errorf("the stop waits\n%s", l.dump())
		}
	})
}

func TestGuestThatIgnoresItsRecordedStopNeedsAttention(t *testing.T) {
	tier.Of(t, tier.CI)
	withSlowGuest(t, 0, func(l *lab) {
		l.world.SetIgnoresShutdown("kvm1", "", true)
		l.world.SetIgnoresShutdown("kvm2", "", true)
		defer l.startDriftController(driftcontrol.Options{})()
		l.askOfFirst(recordStop, 6*time.Hour)
		if n := l.rec.State().Operations.Len(); l.runningTotal() != 1 || n > 15 {
			l.t.Errorf("%d operations\n%s", n, l.dump())
		}
		l.expectAttention("stop_broken instance.vm[0]", "is left running; `novaplan stop -hard")
		l.askOfFirst(plan.Ask{Action: plan.AskStop, Record: true, Hard: true}, time.Minute)
		l.wantFirstOff(1)
	})
}

func TestQuotaCutsThePowerOfATenantsGuestInADrain(t *testing.T) {
	tier.Of(t, tier.CI)
	synctest.Test(t, func(t *testing.T) {
		l, drained := newLabWithPinnedTenant(t)
		defer l.kill()
		l.world.SetIgnoresShutdown("kvm1", "", true)
		l.spec.Instances[0].ShutdownTimeout, l.spec.Instances[0].State = spec.DefaultShutdownTimeout, spec.Stopped
		l.approve()
		l.spec = drained
		l.spec.Quotas = []spec.Quota{{Stack: "shop", Limits: map[spec.Resource]int64{spec.QuotaMaxTimeout: 120}}}
		l.approve()
		if time.Sleep(3 * time.Minute); l.runningTotal() != 0 {
			t.Errorf("the guest holds the drain up\n%s", l.dump())
		}
	})
}

func TestHardStopEndsAnUndoThatItsGuestHoldsUp(t *testing.T) {
	tier.Of(t, tier.CI)
	withSlowGuest(t, 0, func(l *lab) {
		l.spec.Instances[0].Update = &spec.Update{MinHealthyTime: time.Hour}
		l.grow()
		l.approve()
		time.Sleep(2 * time.Minute)
		l.world.SetIgnoresShutdown("kvm1", "", true)
		l.world.SetIgnoresShutdown("kvm2", "", true)
		l.cancelOpen()
		time.Sleep(15 * time.Minute)
		if op := l.lastOperation(state.Resize); op.Phase.Final() || l.runningTotal() != 1 {
			l.t.Fatalf("want the undo waiting for a running guest\n%s", l.dump())
		}
		l.askOfFirst(plan.Ask{Action: plan.AskStop, Record: true, Hard: true}, 5*time.Minute)
		if !l.lastOperation(state.Resize).Phase.Final() || l.runningTotal() != 0 {
			l.t.Errorf("the advised stop hasn't helped\n%s", l.dump())
		}
		l.checkInvariants()
	})
}

// While servers are being upgraded, the files that were applied before must still apply, or be submitted.
func TestWrittenDefaultTimeoutWaitsForItsLevel(t *testing.T) {
	tier.Of(t, tier.CI)
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 1, true)
		l.startController()
		l.beginAtFloor()
		defer l.kill()
		l.wantInstances(1)
		l.apply()
		l.spec.Instances[0].ShutdownTimeoutWritten = true
		l.checkPlanEmpty()
		l.apply()
		wanted := l.copySpec()
		_, err := l.c.Submit(t.Context(), planner.Submitted{Approval: planner.Approval{
			Spec: &wanted, Base: l.plan().Base, Digest: l.plan().Digest, By: "test",
		}})
		l.must(err)
		isRecorded := func() bool { return l.rec.State().Whole().Instances[0].ShutdownTimeoutWritten }
		if isRecorded() {
			t.Error("older members get a field that they don't know")
		}
		l.mustCommit(state.Command{RaiseLevel: &state.RaiseLevel{Level: state.Level}})
		if l.apply(); !isRecorded() {
			t.Error("the timeout isn't recorded at its level")
		}
	})
}
