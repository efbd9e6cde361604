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
func (l *lab) rollStep(step planner.RollStep, stage state.RollStage, waits string) {
	l.t.Helper()
	r, err := l.c.AdvanceRoll(l.t.Context(),
		planner.RollRequest{Step: step, Version: l.rec.State().Roll.Version, Hosts: []string{"kvm1"}})
	if err != nil || r.Roll.StageOf(&l.spec.Hosts[0]) != stage || !strings.HasPrefix(r.Waits["kvm1"], waits) {
		l.t.Fatalf("%s: %+v %q, %v", step, r.Roll, r.Waits, err)
	}
}

func (l *lab) approveInForce(opts plan.Options) error {
	plan, _, err := l.c.Plan(l.t.Context(), nil, opts)
	if err == nil {
		_, err = l.c.Approve(l.t.Context(), planner.Approval{Options: opts, Base: plan.Base, Digest: plan.Digest})
	}
	time.Sleep(time.Hour)
	return err
}

func TestAHostAdvancesOnlyByWhatIsSeenOfIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, true)
		l.startController()
		defer l.kill()
		l.wantInstances(4)
		l.spec.Instances[0].Host = l.spec.Hosts[0].Address
		l.apply()
		defer l.startDriftController(driftcontrol.Options{})()
		begin := planner.RollRequest{Step: planner.RollBegin,
			Options: plan.Options{Roll: &planner.RollOptions{Hosts: []spec.Address{"kvm1"}, StopUnmovable: true}}}
		p, _, _ := l.c.Plan(t.Context(), nil, begin.Options)
		for k, digest := range []string{"another plan's", p.Digest, p.Digest} {
			begin.Digest = digest
			if _, err := l.c.AdvanceRoll(t.Context(), begin); (err == nil) != (k == 1) {
				t.Fatalf("begin %d: %v", k, err)
			}
		}
		carryOn := func(running int) {
			t.Helper()
			err := l.approveInForce(plan.Options{Roll: &planner.RollOptions{Continue: true}})
			if err != nil || l.runningTotal() != running {
				t.Fatalf("%v, %v", l.runningByHost(), err)
			}
		}
		l.rollStep(planner.RollEmpty, state.RollDraining, "still runs")
		carryOn(3)
		l.rollStep(planner.RollEmpty, state.RollEmpty, "")
		l.wantInstances(5)
		l.spec.Instances[0].Host = l.spec.Hosts[0].Address
		l.apply()
		l.rollStep(planner.RollResume, state.RollDraining, "")
		l.rollStep(planner.RollEmpty, state.RollEmpty, "")

		l.world.SetCondition("kvm1", sim.Cut)
		l.rollStep(planner.RollCheck, state.RollEmpty, "doesn't answer")
		l.world.SetCondition("kvm1", sim.Up)
		l.rollStep(planner.RollCheck, state.RollEmpty, planner.NotRebooted)
		early := planner.RollRequest{Step: planner.RollNext, Version: l.rec.State().Roll.Version}
		if _, err := l.c.AdvanceRoll(t.Context(), early); err == nil {
			t.Fatal("the wave ends before its host is back")
		}
		l.world.SetCondition("kvm1", sim.Down)
		l.world.SetCondition("kvm1", sim.Up)
		l.rollStep(planner.RollResume, state.RollEmpty, "")
		l.rollStep(planner.RollCheck, state.RollBack, "")
		if _, err := l.c.AdvanceRoll(t.Context(), early); err == nil {
			t.Fatal("a command goes on after another has taken over")
		}
		l.rollStep(planner.RollNext, state.RollBack, "has yet to start")
		carryOn(5)
		l.rollStep(planner.RollNext, state.RollDone, "")
		l.rollStep(planner.RollEnd, "", "")
		l.checkConverged()
		l.wantReboots(0, 0)
	})
}

func TestAWhatIfIsNeverApproved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, true)
		l.startController()
		defer l.kill()
		l.wantInstances(2)
		l.apply()
		if err := l.approveInForce(plan.Options{Lose: []spec.Address{"kvm1"}}); !errors.Is(err, reconcile.ErrBlocked) {
			t.Errorf("got %v", err)
		}
	})
}

func TestAServerRebalancesOnlyAsTheSpecSays(t *testing.T) {
	for _, by := range []spec.Measure{spec.ByPromise, spec.ByLoad} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t, 2, true)
			l.startController()
			defer l.kill()
			l.wantInstances(12)
			l.setMode(2, spec.ModeCordon)
			l.apply()
			l.setMode(2, spec.ModeActive)
			l.apply()
			defer l.startDriftController(driftcontrol.Options{})()
			after := func(d time.Duration, want int) {
				t.Helper()
				if time.Sleep(d); l.runningByHost()["kvm2"] != want {
					t.Fatalf("by %s: %v, want %d on kvm2", by, l.runningByHost(), want)
				}
			}
			after(2*time.Hour, 0)
			l.spec.Scheduler.Rebalance = &spec.Rebalance{By: by, MaxMoves: 2}
			l.apply()
			after(30*time.Minute, 2)
			after(time.Hour, 4)
		})
	}
}
