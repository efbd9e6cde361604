package reconcile_test

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// rollStep takes a step, and checks the stage of kvm1 and what it waits for.
func (f *fleet) rollStep(step planner.RollStep, stage state.RollStage, waits string) {
	f.t.Helper()
	r, err := f.c.AdvanceRoll(f.t.Context(),
		planner.RollRequest{Step: step, Version: f.rec.State().Roll.Version, Hosts: []string{"kvm1"}})
	if err != nil || r.Roll.StageOf(&f.spec.Hosts[0]) != stage || !strings.HasPrefix(r.Waits["kvm1"], waits) {
		f.t.Fatalf("%s: %+v %q, %v", step, r.Roll, r.Waits, err)
	}
}

func TestAHostAdvancesOnlyByWhatIsSeenOfIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		f.startController()
		defer f.kill()
		f.wantInstances(4)
		f.spec.Instances[0].Host = f.spec.Hosts[0].Address
		f.apply()
		defer f.startDriftController(driftcontrol.Options{})()
		begin := planner.RollRequest{Step: planner.RollBegin,
			Options: plan.Options{Roll: &plan.RollOptions{Hosts: []spec.Address{"kvm1"}, StopUnmovable: true}}}
		p, _, _ := f.c.Plan(t.Context(), nil, begin.Options)
		for k, digest := range []string{"another plan's", p.Digest, p.Digest} {
			begin.Digest = digest
			if _, err := f.c.AdvanceRoll(t.Context(), begin); (err == nil) != (k == 1) {
				t.Fatalf("begin %d: %v", k, err)
			}
		}
		carryOn := func(running int) {
			t.Helper()
			err := f.approveInForce(plan.Options{Roll: &plan.RollOptions{Continue: true}})
			if err != nil || f.runningTotal() != running {
				t.Fatalf("%v, %v", f.runningByHost(), err)
			}
		}
		f.rollStep(planner.RollEmpty, state.RollDraining, "still runs")
		carryOn(3)
		f.rollStep(planner.RollEmpty, state.RollEmpty, "")
		f.wantInstances(5)
		f.spec.Instances[0].Host = f.spec.Hosts[0].Address
		f.apply()
		f.rollStep(planner.RollResume, state.RollDraining, "")
		f.rollStep(planner.RollEmpty, state.RollEmpty, "")

		f.world.SetCondition("kvm1", sim.Cut)
		f.rollStep(planner.RollCheck, state.RollEmpty, "doesn't answer")
		f.world.SetCondition("kvm1", sim.Up)
		f.rollStep(planner.RollCheck, state.RollEmpty, planner.NotRebooted)
		early := planner.RollRequest{Step: planner.RollNext, Version: f.rec.State().Roll.Version}
		if _, err := f.c.AdvanceRoll(t.Context(), early); err == nil {
			t.Fatal("the wave ends before its host is back")
		}
		f.world.SetCondition("kvm1", sim.Down)
		f.world.SetCondition("kvm1", sim.Up)
		f.rollStep(planner.RollResume, state.RollEmpty, "")
		f.rollStep(planner.RollCheck, state.RollBack, "")
		if _, err := f.c.AdvanceRoll(t.Context(), early); err == nil {
			t.Fatal("a command goes on after another has taken over")
		}
		f.rollStep(planner.RollNext, state.RollBack, "has yet to start")
		carryOn(5)
		f.rollStep(planner.RollNext, state.RollDone, "")
		f.rollStep(planner.RollEnd, "", "")
		f.checkConverged()
		f.wantReboots(0, 0)
	})
}

func TestAWhatIfIsNeverApproved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		f.startController()
		defer f.kill()
		f.wantInstances(2)
		f.apply()
		if err := f.approveInForce(plan.Options{Lose: []spec.Address{"kvm1"}}); !errors.Is(err, reconcile.ErrBlocked) {
			t.Errorf("got %v", err)
		}
	})
}

func TestAServerRebalancesOnlyAsTheSpecSays(t *testing.T) {
	for _, by := range []spec.Measure{spec.ByPromise, spec.ByLoad} {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(t, 2, true)
			f.startController()
			defer f.kill()
			f.wantInstances(12)
			f.setMode(2, spec.ModeCordon)
			f.apply()
			f.setMode(2, spec.ModeActive)
			f.apply()
			defer f.startDriftController(driftcontrol.Options{})()
			after := func(d time.Duration, want int) {
				t.Helper()
				if time.Sleep(d); f.runningByHost()["kvm2"] != want {
					t.Fatalf("by %s: %v, want %d on kvm2", by, f.runningByHost(), want)
				}
			}
			after(2*time.Hour, 0)
			f.spec.Scheduler.Rebalance = &spec.Rebalance{By: by, MaxMoves: 2}
			f.apply()
			after(30*time.Minute, 2)
			after(time.Hour, 4)
		})
	}
}
