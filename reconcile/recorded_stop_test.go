package reconcile_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// askOfFirst approves a command for vm[0] without a spec, as the web page does, and gives it time.
func (l *lab) askOfFirst(ask plan.Ask, wait time.Duration) {
	l.t.Helper()
	ask.Instance = "instance.vm[0]"
	opts := plan.Options{Asks: []plan.Ask{ask}}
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

var recordStop = plan.Ask{Action: plan.AskStop, Record: true, Reason: "compromised"}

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

				l.askOfFirst(plan.Ask{Action: plan.AskStart}, 5*time.Minute)
				if in, _ := l.vm(0); in.RecordedStop != nil || l.runningTotal() != 2 {
					t.Errorf("%d guests run after the start, and the stop is %v", l.runningTotal(), in.RecordedStop)
				}
			})
		})
	}
}

// A stop doesn't wait for a guest to get ready, and halts the rollout.
func TestRecordedStopDuringARollout(t *testing.T) {
	for _, reverts := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			l := newCheckedLab(t, &spec.Update{AutoRevert: reverts})
			defer l.kill()
			l.newImage()
			l.failBoots(1)
			l.approve()
			time.Sleep(time.Second) // A stop in the instant in which the rebuild begins counts as the older of the two.
			for l.boots()[0] < 2 {
				time.Sleep(time.Second)
			}
			l.askOfFirst(recordStop, 30*time.Second)
			l.wantFirstOff(2)
			defer l.startDriftController(driftcontrol.Options{})()
			time.Sleep(time.Hour)
			l.wantBoots(2, 1, 1)
			l.wantSetback("instance.vm[0]", fmt.Sprintf("away false, reverted %t, halts true", reverts))
		})
	}
}

func TestEarlierStopHaltsNoRollout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newCheckedLab(t, nil)
		defer l.kill()
		l.askOfFirst(recordStop, time.Minute)
		l.newImage()
		l.apply()
		l.wantBoots(1, 2, 2)
		l.checkConverged()
	})
}

// stopAt makes a change, and records the stop of vm[0] while the change is about to take a step.
func (l *lab) stopAt(step string, change, then func(*lab)) {
	l.t.Helper()
	reached, goOn := make(chan struct{}), make(chan struct{})
	wait := sync.OnceFunc(func() { close(reached); <-goOn })
	l.kill()
	l.opts.Trace = func(_ state.Operation, name string, when operation.TracePoint) {
		if name == step && when == operation.Before {
			wait()
		}
	}
	l.startController()
	change(l)
	l.approve()
	l.asks = nil
	select {
	case <-reached:
	case <-time.After(time.Hour):
		l.t.Fatalf("the step %s wasn't reached\n%s", step, l.dump())
	}
	l.askOfFirst(recordStop, time.Second)
	if then != nil {
		then(l)
	}
	close(goOn)
	time.Sleep(time.Hour)
}

func TestRunningOperationLeavesAStoppedGuestOff(t *testing.T) {
	ask := func(a plan.Ask) func(*lab) {
		a.Instance = "instance.vm[0]"
		return func(l *lab) { l.asks = []plan.Ask{a} }
	}
	cancel := func(l *lab) {
		id := l.rec.State().Busy("instance.vm[0]").ID
		l.mustCommit(state.Command{
			Cancel: &state.Cancel{Operations: []string{id}, Running: true, Reason: state.CancelledByHand},
		})
		l.c.AbortOperation(id)
	}
	fail := func(method string) func(*lab) {
		return func(l *lab) { l.world.Inject(sim.Fault{Kind: sim.Fail, Method: method}) }
	}
	cold := ask(plan.Ask{Action: plan.AskMigrate, Host: "host.kvm2", Cold: true})
	live := ask(plan.Ask{Action: plan.AskMigrate, Host: "host.kvm2"})
	for name, c := range map[string]struct {
		step         string
		change, then func(*lab)
		host         int
		succeeds     bool
	}{
		"cold move":               {"copy", cold, nil, 2, true},
		"cold move, at its end":   {"start", cold, nil, 2, true},
		"cold move that fails":    {"copy", cold, fail("DefineDomain"), 1, false},
		"cold move, cancelled":    {"copy", cold, cancel, 1, false},
		"live move":               {"look", live, nil, 2, true},
		"live move, cancelled":    {"look", live, cancel, 1, false},
		"rebuild":                 {"define", (*lab).newImage, nil, 1, true},
		"rebuild, after its boot": {"booted", (*lab).newImage, nil, 1, true},
		"rebuild that is undone":  {"define", (*lab).newImage, cancel, 1, false},
		"resize":                  {"define", (*lab).grow, nil, 1, true},
		"resize that is undone":   {"define", (*lab).grow, cancel, 1, false},
		"rescue":                  {"define", (*lab).rescue, nil, 1, true},
		"reboot":                  {"start", ask(plan.Ask{Action: plan.AskReboot}), nil, 1, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, 2, false)
				l.startController()
				defer func() { l.kill() }()
				l.wantInstances(1)
				l.applyOnFirst()
				l.stopAt(c.step, c.change, c.then)
				starts := 1
				if c.step == "booted" {
					starts = 2
				}
				l.wantFirstOff(starts)
				if in, host := l.vm(0); !in.Stopped || host != c.host {
					t.Errorf("it is on kvm%d, and Stopped is %t\n%s", host, in.Stopped, l.dump())
				}
				for _, op := range l.rec.State().Operations.All() {
					if !op.Phase.Final() || op.Phase != state.Done && (c.succeeds || op.Action == state.Stop) {
						t.Errorf("its %s is %s: %s", op.Action, op.Phase, op.Error)
					}
				}
				l.checkInvariants()
			})
		})
	}
}

// The plan of a recorded stop shows nothing else, so it must put no applied spec.
func TestRecordedStopTakesNoSpec(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 1, false)
		l.startController()
		defer l.kill()
		l.wantInstances(2)
		l.apply()
		l.wantInstances(1)
		ask, wanted := recordStop, l.copySpec()
		ask.Instance = "instance.vm[0]"
		opts := plan.Options{Asks: []plan.Ask{ask}}
		plan, _, err := l.c.Plan(t.Context(), &wanted, opts)
		l.must(err)
		_, err = l.c.Approve(t.Context(),
			planner.Approval{Spec: &wanted, Options: opts, Base: plan.Base, Digest: plan.Digest, Request: "both"})
		if !errors.Is(err, reconcile.ErrBlocked) || len(l.rec.State().Whole().Instances) != 2 {
			t.Errorf("%d instances are wanted after %v", len(l.rec.State().Whole().Instances), err)
		}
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
		l.askOfFirst(plan.Ask{Action: plan.AskStop, Record: true, Hard: true}, time.Minute)
		l.wantFirstOff(1)
		l.checkConverged()
	})
}

func TestTakeoverLiftsOnlyTheArchivedStopOfARunningGuest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 1, false)
		l.startController()
		defer func() { l.kill() }()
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
		if in = takeOver(); in.RecordedStop == nil {
			t.Fatal("a stop that comes from no archive was lifted")
		}
		l.kill()
		l.restoreHeld(l.rec.State())
		l.startController()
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
				Review: func(context.Context, state.State, *plan.Plan) (*state.Provenance, []string) {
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
		plan, _, err := l.c.Plan(t.Context(), &byHand, plan.Options{})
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
