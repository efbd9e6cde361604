package reconcile_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// askOfFirst approves a command for vm[0] without a spec, as the web page does, and gives it time.
func (l *lab) askOfFirst(ask planner.Ask, wait time.Duration) {
	l.t.Helper()
	ask.Instance = "instance.vm[0]"
	opts := planner.Options{Asks: []planner.Ask{ask}}
	plan, _, err := l.c.Plan(l.t.Context(), nil, opts)
	if err != nil || len(plan.Errors) > 0 {
		l.t.Fatal(err, plan)
	}
	approved, err := l.c.Approve(l.t.Context(), planner.Approval{
		Options: opts, Base: plan.Base, Digest: plan.Digest, By: "ann", Request: time.Now().Format("ask-150405.000000"),
	})
	if err != nil || approved.Stale {
		l.t.Fatal(err, approved.Stale)
	}
	time.Sleep(wait)
}

var recordStop = planner.Ask{Action: planner.AskStop, Record: true, Reason: "compromised"}

// wantFirstOff fails unless vm[0] is off with its stop, and was started no more than starts times.
func (l *lab) wantFirstOff(starts int) {
	l.t.Helper()
	in, _ := l.vm(0)
	if s := in.RecordedStop; s == nil || s.By != "ann" || s.Reason != "compromised" {
		l.t.Errorf("its stop is %v", s)
	}
	for _, d := range l.world.Truth().Domains {
		if d.UUID == in.UUID && (d.Power.Active() || d.Starts > starts) {
			l.t.Errorf("it is %s after %d starts\n%s", d.Power, d.Starts, l.dump())
		}
	}
}

func TestRecordedStopOutlasts(t *testing.T) {
	stop := func(l *lab) { l.askOfFirst(recordStop, time.Minute) }
	set := func(c sim.Condition) func(*lab) {
		return func(l *lab) {
			l.world.SetCondition("kvm1", c)
			time.Sleep(10 * time.Minute)
		}
	}
	merge := func(change func(*lab)) func(*lab) {
		return func(l *lab) {
			change(l)
			l.offer(planner.Policy{Auto: planner.AutoAll, Cap: planner.Cap{Off: true}})
		}
	}
	crash := func(l *lab) {
		in, host := l.vm(0)
		if err := l.openHost(host).DestroyDomain(l.t.Context(), in.UUID); err != nil {
			l.t.Fatal(err)
		}
	}
	for name, steps := range map[string][]func(*lab){
		"a crash":                  {crash, stop},
		"a reboot of the host":     {stop, set(sim.Down), set(sim.Up)},
		"an evacuation":            {stop, set(sim.Down), (*lab).fenceFirstHost},
		"a stop on a dead host":    {set(sim.Down), stop, (*lab).fenceFirstHost},
		"a stop on a cut-off host": {set(sim.Cut), stop, set(sim.Up)},
		"a new image":              {stop, merge((*lab).newImage)},
		"a resize":                 {stop, merge((*lab).grow)},
		"a drain":                  {stop, merge(func(l *lab) { l.setMode(1, spec.ModeDrain) })},
		"a plan that was waiting": {
			func(l *lab) { l.grow(); l.offer(planner.Policy{Auto: planner.AutoNone}) }, stop, (*lab).apply,
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, 2, true)
				l.startController()
				l.wantInstances(2)
				l.check(nil)
				l.applyOnFirst()
				end := l.startDriftController(driftcontrol.Options{})
				for _, step := range steps {
					step(l)
				}
				time.Sleep(30 * time.Minute)
				l.wantFirstOff(1)

				end()
				l.kill()
				l.startController()
				defer l.kill()
				defer l.startDriftController(driftcontrol.Options{})()
				time.Sleep(30 * time.Minute)
				l.wantFirstOff(1)
				hasDrifted := strings.Contains(strings.Join(l.reports(), " "), "instance.")
				if p := l.plan(); !p.Empty() || len(p.Errors) > 0 || hasDrifted {
					t.Errorf("left: %+v %+v %q", p.Changes, p.Errors, l.reports())
				}

				l.askOfFirst(planner.Ask{Action: planner.AskStart}, 5*time.Minute)
				if in, _ := l.vm(0); in.RecordedStop != nil || l.runningTotal() != 2 {
					t.Errorf("%d guests run after the start, and the stop is %v", l.runningTotal(), in.RecordedStop)
				}
			})
		})
	}
}

// A stop doesn't wait for a guest to get ready, and the rollout goes on without it.
func TestRecordedStopDuringARollout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newCheckedLab(t, nil)
		defer l.kill()
		l.newImage()
		l.failBoots(1)
		l.approve()
		for l.boots()[0] < 2 {
			time.Sleep(time.Second)
		}
		l.askOfFirst(recordStop, 30*time.Second)
		l.wantFirstOff(2)
		time.Sleep(time.Hour)
		l.wantBoots(2, 2, 2)
		l.checkPlanEmpty()
	})
}

func TestHardStopOvertakesASoftOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 1, false)
		l.startController()
		defer l.kill()
		l.wantInstances(1)
		l.spec.Instances[0].ShutdownTimeout = time.Hour
		l.apply()
		in, _ := l.vm(0)
		l.world.SetIgnoresShutdown("kvm1", in.UUID, true)
		l.askOfFirst(recordStop, time.Minute)
		if l.runningTotal() != 1 {
			t.Fatal("its power was cut before its shutdown_timeout")
		}
		l.askOfFirst(planner.Ask{Action: planner.AskStop, Record: true, Hard: true}, time.Minute)
		l.wantFirstOff(1)
		l.checkConverged()
	})
}

func TestTakeoverLiftsTheStopOfARunningGuest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 1, false)
		l.startController()
		defer l.kill()
		l.wantInstances(1)
		l.apply()
		l.askOfFirst(recordStop, time.Minute)
		takeOver := func() *state.Instance {
			if err := l.c.Takeover(t.Context(), &l.spec, nil, "test"); err != nil {
				t.Fatal(err)
			}
			in, _ := l.vm(0)
			return in
		}
		in := takeOver()
		l.wantFirstOff(1)
		if err := l.openHost(1).StartDomain(t.Context(), in.UUID); err != nil {
			t.Fatal(err)
		}
		in = takeOver()
		if l.apply(); in.RecordedStop != nil || l.runningTotal() != 1 {
			t.Errorf("%d guests run, and the stop is %v", l.runningTotal(), in.RecordedStop)
		}
	})
}

// A commit that leaves the spec as it was doesn't take back what was applied over its branch.
func TestUnchangedSpecLeavesAnOverride(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 1, false)
		l.startController()
		defer l.kill()
		merge := func(commit string) driftcontrol.Decision {
			wanted := l.copySpec()
			out, err := l.c.Offer(t.Context(), driftcontrol.Offer{Spec: &wanted, Commit: commit, Folder: "main",
				Review: func(context.Context, state.State, *planner.Plan) (*state.Provenance, []string) {
					return &state.Provenance{Source: "main", Branch: "main"}, nil
				}}, planner.Policy{})
			if err != nil {
				t.Fatal(err)
			}
			time.Sleep(10 * time.Minute)
			return out
		}
		l.wantInstances(1)
		merge("a")
		byHand := l.copySpec()
		byHand.Instances[0].State = spec.Stopped
		plan, _, err := l.c.Plan(t.Context(), &byHand, planner.Options{})
		if err == nil {
			_, err = l.c.Approve(t.Context(), planner.Approval{Spec: &byHand, Base: plan.Base, Digest: plan.Digest,
				Request: "by-hand", Provenance: &state.Provenance{Over: "main"}})
		}
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Minute)
		if out := merge("b"); out.Waiting == "" || l.runningTotal() != 0 {
			t.Errorf("%d guests run after %+v", l.runningTotal(), out)
		}
		l.wantInstances(2)
		if out := merge("c"); l.runningTotal() != 2 {
			t.Errorf("%d guests run after %+v", l.runningTotal(), out)
		}
	})
}
