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
func withSlowGuest(t *testing.T, shutdown time.Duration, test func(*fleet)) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		f.world = sim.New(sim.Options{Shutdown: shutdown})
		f.opts.Times.Poll = 5 * time.Second
		f.startController()
		defer f.kill()
		f.wantInstances(1)
		f.apply()
		test(f)
	})
}

// shutdowns are the changes that shut a guest down, and give nobody's word to cut its power.
var shutdowns = map[state.Action]func(*fleet){
	state.Stop:    func(f *fleet) { f.setPower(spec.Stopped) },
	state.Shelve:  func(f *fleet) { f.setPower(spec.Shelved) },
	state.Resize:  (*fleet).grow,
	state.Reboot:  ask(plan.Ask{Action: plan.AskReboot, Instance: "instance.vm"}),
	state.Migrate: ask(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm", Cold: true}),
}

// wantCut applies, and fails unless the plan announces a cut after a minute and the operation makes it, or neither.
func (f *fleet) wantCut(action state.Action, want bool) *state.Operation {
	f.t.Helper()
	wanted := f.copySpec()
	p, _, err := f.c.Plan(f.t.Context(), &wanted, plan.Options{Asks: f.asks})
	f.must(err)
	if shown := strings.Contains(fmt.Sprint(p.Changes), "power cut if still on after 1m"); shown != want {
		f.t.Errorf("%s: the plan shows a cut: %t\n%+v", action, shown, p.Changes)
	}
	f.apply()
	op := f.lastOperation(action)
	if slices.Contains(op.Steps, state.StepForced) != want || want && op.Phase != state.Done {
		f.t.Errorf("%s: want a cut: %t, got %+v", action, want, op)
	}
	return op
}

func TestPowerIsCutOnlyOnSomebodysWord(t *testing.T) {
	tier.Of(t, tier.CI)
	for action, change := range shutdowns {
		withSlowGuest(t, 9*time.Minute, func(f *fleet) {
			if change(f); f.wantCut(action, false).Phase != state.Done {
				f.t.Errorf("the %s didn't wait\n%s", action, f.dump())
			}
		})
		withSlowGuest(t, time.Hour, func(f *fleet) {
			change(f)
			op := f.wantCut(action, false)
			if op.Phase != state.Failed || !strings.Contains(op.Error, "within 10m, and is left running") ||
				!strings.Contains(op.Error, " -hard ") || f.runningTotal() != 1 ||
				f.durationOf(action) > 11*time.Minute {
				f.t.Errorf("%s: %+v\n%s", action, op, f.dump())
			}
			f.checkInvariants()
		})
		withSlowGuest(t, time.Hour, func(f *fleet) {
			f.spec.Instances[0].ShutdownTimeoutWritten = true
			f.apply()
			change(f)
			f.wantCut(action, true)
		})
	}
	for action, change := range map[state.Action]func(*fleet){
		state.Terminate:        func(f *fleet) { f.wantInstances(0) },
		state.RebuildOrRestore: (*fleet).newImage,
		state.Rescue:           (*fleet).rescue,
	} {
		withSlowGuest(t, time.Hour, func(f *fleet) {
			change(f)
			f.wantCut(action, true)
		})
	}
}

func TestHardStopOvertakesAStopOfTheBlock(t *testing.T) {
	tier.Of(t, tier.CI)
	withSlowGuest(t, time.Hour, func(f *fleet) {
		f.setPower(spec.Stopped)
		f.approve()
		time.Sleep(2 * time.Minute)
		f.askOfFirst(plan.Ask{Action: plan.AskStop, Record: true, Hard: true}, time.Minute)
		if f.runningTotal() != 0 {
			f.t.Errorf("the hard stop waits\n%s", f.dump())
		}
		f.checkConverged()
	})
}

func TestWrittenTimeoutEndsAWaitThatHasBegun(t *testing.T) {
	tier.Of(t, tier.CI)
	withSlowGuest(t, time.Hour, func(f *fleet) {
		f.setPower(spec.Stopped)
		f.approve()
		f.spec.Instances[0].ShutdownTimeout = 2 * time.Minute
		time.Sleep(time.Minute)
		f.approve()
		if time.Sleep(2 * time.Minute); f.runningTotal() != 0 {
			f.t.Errorf("the stop waits\n%s", f.dump())
		}
	})
}

func TestGuestThatIgnoresItsRecordedStopNeedsAttention(t *testing.T) {
	tier.Of(t, tier.CI)
	withSlowGuest(t, 0, func(f *fleet) {
		f.world.SetIgnoresShutdown("kvm1", "", true)
		f.world.SetIgnoresShutdown("kvm2", "", true)
		defer f.startDriftController(driftcontrol.Options{})()
		f.askOfFirst(recordStop, 6*time.Hour)
		if n := f.rec.State().Operations.Len(); f.runningTotal() != 1 || n > 15 {
			f.t.Errorf("%d operations\n%s", n, f.dump())
		}
		f.expectAttention("stop_broken instance.vm[0]", "is left running; `novaplan stop -hard")
		f.askOfFirst(plan.Ask{Action: plan.AskStop, Record: true, Hard: true}, time.Minute)
		f.wantFirstOff(1)
	})
}

func TestQuotaCutsThePowerOfATenantsGuestInADrain(t *testing.T) {
	tier.Of(t, tier.CI)
	synctest.Test(t, func(t *testing.T) {
		f, drained := newFleetWithPinnedTenant(t)
		defer f.kill()
		f.world.SetIgnoresShutdown("kvm1", "", true)
		f.spec.Instances[0].ShutdownTimeout, f.spec.Instances[0].State = spec.DefaultShutdownTimeout, spec.Stopped
		f.approve()
		f.spec = drained
		f.spec.Quotas = []spec.Quota{{Stack: "shop", Limits: map[spec.Resource]int64{spec.QuotaMaxTimeout: 120}}}
		f.approve()
		if time.Sleep(3 * time.Minute); f.runningTotal() != 0 {
			t.Errorf("the guest holds the drain up\n%s", f.dump())
		}
	})
}

func TestHardStopEndsAnUndoThatItsGuestHoldsUp(t *testing.T) {
	tier.Of(t, tier.CI)
	withSlowGuest(t, 0, func(f *fleet) {
		f.spec.Instances[0].Update = &spec.Update{MinHealthyTime: time.Hour}
		f.grow()
		f.approve()
		time.Sleep(2 * time.Minute)
		f.world.SetIgnoresShutdown("kvm1", "", true)
		f.world.SetIgnoresShutdown("kvm2", "", true)
		f.cancelOpen()
		time.Sleep(15 * time.Minute)
		if op := f.lastOperation(state.Resize); op.Phase.Final() || f.runningTotal() != 1 {
			f.t.Fatalf("want the undo waiting for a running guest\n%s", f.dump())
		}
		f.askOfFirst(plan.Ask{Action: plan.AskStop, Record: true, Hard: true}, 5*time.Minute)
		if !f.lastOperation(state.Resize).Phase.Final() || f.runningTotal() != 0 {
			f.t.Errorf("the advised stop hasn't helped\n%s", f.dump())
		}
		f.checkInvariants()
	})
}

// While servers are being upgraded, the files that were applied before must still apply, or be submitted.
func TestWrittenDefaultTimeoutWaitsForItsLevel(t *testing.T) {
	tier.Of(t, tier.CI)
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 1, true)
		f.startController()
		f.beginAtFloor()
		defer f.kill()
		f.wantInstances(1)
		f.apply()
		f.spec.Instances[0].ShutdownTimeoutWritten = true
		f.checkPlanEmpty()
		f.apply()
		wanted := f.copySpec()
		_, err := f.c.Submit(t.Context(), planner.Submitted{Approval: planner.Approval{
			Spec: &wanted, Base: f.plan().Base, Digest: f.plan().Digest, By: "test",
		}})
		f.must(err)
		isRecorded := func() bool { return f.rec.State().Whole().Instances[0].ShutdownTimeoutWritten }
		if isRecorded() {
			t.Error("older members get a field that they don't know")
		}
		f.mustCommit(state.Command{RaiseLevel: &state.RaiseLevel{Level: state.Level}})
		if f.apply(); !isRecorded() {
			t.Error("the timeout isn't recorded at its level")
		}
	})
}
