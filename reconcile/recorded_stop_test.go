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

var recordStop = plan.Ask{Action: plan.AskStop, Record: true, Reason: "compromised"}

func TestRecordedStopOutlasts(t *testing.T) {
	stop := func(f *fleet) { f.askOfFirst(recordStop, time.Minute) }
	set := func(c sim.Condition) func(*fleet) {
		return func(f *fleet) {
			f.world.SetCondition("kvm1", c)
			time.Sleep(10 * time.Minute)
		}
	}
	merge := func(change func(*fleet)) func(*fleet) {
		return func(f *fleet) {
			change(f)
			f.offer(planner.Policy{Auto: planner.AutoAll, Cap: planner.Cap{Off: true}})
		}
	}
	crash := func(f *fleet) {
		in, host := f.vm(0)
		if err := f.openHost(host).DestroyDomain(f.t.Context(), in.UUID); err != nil {
			f.t.Fatal(err)
		}
	}
	for name, steps := range map[string][]func(*fleet){
		"a crash":                  {crash, stop},
		"a reboot of the host":     {stop, set(sim.Down), set(sim.Up)},
		"an evacuation":            {stop, set(sim.Down), (*fleet).fenceFirstHost},
		"a stop on a dead host":    {set(sim.Down), stop, (*fleet).fenceFirstHost},
		"a stop on a cut-off host": {set(sim.Cut), stop, set(sim.Up)},
		"a new image":              {stop, merge((*fleet).newImage)},
		"a resize":                 {stop, merge((*fleet).grow)},
		"a drain":                  {stop, merge(func(f *fleet) { f.setMode(1, spec.ModeDrain) })},
		"a plan that was waiting": {
			func(f *fleet) { f.grow(); f.offer(planner.Policy{Auto: planner.AutoNone}) }, stop, (*fleet).apply,
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t, 2, true)
				f.startController()
				f.wantInstances(2)
				f.check(nil)
				f.applyOnFirst()
				end := f.startDriftController(driftcontrol.Options{})
				for _, step := range steps {
					step(f)
				}
				time.Sleep(30 * time.Minute)
				f.wantFirstOff(1)

				end()
				f.kill()
				f.startController()
				defer f.kill()
				defer f.startDriftController(driftcontrol.Options{})()
				time.Sleep(30 * time.Minute)
				f.wantFirstOff(1)
				hasDrifted := strings.Contains(strings.Join(f.reports(), " "), "instance.")
				if p := f.plan(); !p.Empty() || len(p.Errors) > 0 || hasDrifted {
					t.Errorf("left: %+v %+v %q", p.Changes, p.Errors, f.reports())
				}

				f.askOfFirst(plan.Ask{Action: plan.AskStart}, 5*time.Minute)
				if in, _ := f.vm(0); in.RecordedStop != nil || f.runningTotal() != 2 {
					t.Errorf("%d guests run after the start, and the stop is %v", f.runningTotal(), in.RecordedStop)
				}
			})
		})
	}
}

// A stop doesn't wait for a guest to get ready, and halts the rollout.
func TestRecordedStopDuringARollout(t *testing.T) {
	for _, reverts := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			f := newCheckedFleet(t, &spec.Update{AutoRevert: reverts})
			defer f.kill()
			f.newImage()
			f.failBoots(1)
			f.approve()
			time.Sleep(time.Second) // A stop in the instant in which the rebuild begins counts as the older of the two.
			for f.boots()[0] < 2 {
				time.Sleep(time.Second)
			}
			f.askOfFirst(recordStop, 30*time.Second)
			f.wantFirstOff(2)
			defer f.startDriftController(driftcontrol.Options{})()
			time.Sleep(time.Hour)
			f.wantBoots(2, 1, 1)
			f.wantSetback("instance.vm[0]", fmt.Sprintf("away false, reverted %t, halts true", reverts))
		})
	}
}

func TestEarlierStopHaltsNoRollout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newCheckedFleet(t, nil)
		defer f.kill()
		f.askOfFirst(recordStop, time.Minute)
		f.newImage()
		f.apply()
		f.wantBoots(1, 2, 2)
		f.checkConverged()
	})
}

// stopAt makes a change, and records the stop of vm[0] while the change is about to take a step.
func (f *fleet) stopAt(step string, change, then func(*fleet)) {
	f.t.Helper()
	reached, goOn := make(chan struct{}), make(chan struct{})
	wait := sync.OnceFunc(func() { close(reached); <-goOn })
	f.kill()
	f.opts.Trace = func(_ state.Operation, name string, when operation.TracePoint) {
		if name == step && when == operation.Before {
			wait()
		}
	}
	f.startController()
	change(f)
	f.approve()
	f.asks = nil
	select {
	case <-reached:
	case <-time.After(time.Hour):
		f.t.Fatalf("the step %s wasn't reached\n%s", step, f.dump())
	}
	f.askOfFirst(recordStop, time.Second)
	if then != nil {
		then(f)
	}
	close(goOn)
	time.Sleep(time.Hour)
}

func TestRunningOperationLeavesAStoppedGuestOff(t *testing.T) {
	ask := func(a plan.Ask) func(*fleet) {
		a.Instance = "instance.vm[0]"
		return func(f *fleet) { f.asks = []plan.Ask{a} }
	}
	cancel := func(f *fleet) {
		id := f.rec.State().Busy("instance.vm[0]").ID
		f.mustCommit(state.Command{
			Cancel: &state.Cancel{Operations: []string{id}, Running: true, Reason: state.CancelledByHand},
		})
		f.c.AbortOperation(id)
	}
	fail := func(method string) func(*fleet) {
		return func(f *fleet) { f.world.Inject(sim.Fault{Kind: sim.Fail, Method: method}) }
	}
	cold := ask(plan.Ask{Action: plan.AskMigrate, Host: "host.kvm2", Cold: true})
	live := ask(plan.Ask{Action: plan.AskMigrate, Host: "host.kvm2"})
	for name, c := range map[string]struct {
		step         string
		change, then func(*fleet)
		host         int
		succeeds     bool
	}{
		"cold move":               {"copy", cold, nil, 2, true},
		"cold move, at its end":   {"start", cold, nil, 2, true},
		"cold move that fails":    {"copy", cold, fail("DefineDomain"), 1, false},
		"cold move, cancelled":    {"copy", cold, cancel, 1, false},
		"live move":               {"look", live, nil, 2, true},
		"live move, cancelled":    {"look", live, cancel, 1, false},
		"rebuild":                 {"define", (*fleet).newImage, nil, 1, true},
		"rebuild, after its boot": {"booted", (*fleet).newImage, nil, 1, true},
		"rebuild that is undone":  {"define", (*fleet).newImage, cancel, 1, false},
		"resize":                  {"define", (*fleet).grow, nil, 1, true},
		"resize that is undone":   {"define", (*fleet).grow, cancel, 1, false},
		"rescue":                  {"define", (*fleet).rescue, nil, 1, true},
		"reboot":                  {"start", ask(plan.Ask{Action: plan.AskReboot}), nil, 1, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t, 2, false)
				f.startController()
				defer func() { f.kill() }()
				f.wantInstances(1)
				f.applyOnFirst()
				f.stopAt(c.step, c.change, c.then)
				starts := 1
				if c.step == "booted" {
					starts = 2
				}
				f.wantFirstOff(starts)
				if in, host := f.vm(0); !in.Stopped || host != c.host {
					t.Errorf("it is on kvm%d, and Stopped is %t\n%s", host, in.Stopped, f.dump())
				}
				for _, op := range f.rec.State().Operations.All() {
					if !op.Phase.Final() || op.Phase != state.Done && (c.succeeds || op.Action == state.Stop) {
						t.Errorf("its %s is %s: %s", op.Action, op.Phase, op.Error)
					}
				}
				f.checkInvariants()
			})
		})
	}
}

// The plan of a recorded stop shows nothing else, so it must put no applied spec.
func TestRecordedStopTakesNoSpec(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 1, false)
		f.startController()
		defer f.kill()
		f.wantInstances(2)
		f.apply()
		f.wantInstances(1)
		ask, wanted := recordStop, f.copySpec()
		ask.Instance = "instance.vm[0]"
		opts := plan.Options{Asks: []plan.Ask{ask}}
		plan, _, err := f.c.Plan(t.Context(), &wanted, opts)
		f.must(err)
		_, err = f.c.Approve(t.Context(),
			planner.Approval{Spec: &wanted, Options: opts, Base: plan.Base, Digest: plan.Digest, Request: "both"})
		if !errors.Is(err, reconcile.ErrBlocked) || len(f.rec.State().Whole().Instances) != 2 {
			t.Errorf("%d instances are wanted after %v", len(f.rec.State().Whole().Instances), err)
		}
	})
}

func TestHardStopOvertakesASoftOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 1, false)
		f.startController()
		defer f.kill()
		f.wantInstances(1)
		f.spec.Instances[0].ShutdownTimeout = time.Hour
		f.apply()
		in, _ := f.vm(0)
		f.world.SetIgnoresShutdown("kvm1", in.UUID, true)
		f.askOfFirst(recordStop, time.Minute)
		if f.runningTotal() != 1 {
			t.Fatal("its power was cut before its shutdown_timeout")
		}
		f.askOfFirst(plan.Ask{Action: plan.AskStop, Record: true, Hard: true}, time.Minute)
		f.wantFirstOff(1)
		f.checkConverged()
	})
}

func TestTakeoverLiftsOnlyTheArchivedStopOfARunningGuest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 1, false)
		f.startController()
		defer func() { f.kill() }()
		f.wantInstances(1)
		f.apply()
		f.askOfFirst(recordStop, time.Minute)
		takeOver := func() *state.Instance {
			if err := f.c.Takeover(t.Context(), &f.spec, nil, "test"); err != nil {
				t.Fatal(err)
			}
			in, _ := f.vm(0)
			return in
		}
		in := takeOver()
		f.wantFirstOff(1)
		if err := f.openHost(1).StartDomain(t.Context(), in.UUID); err != nil {
			t.Fatal(err)
		}
		if in = takeOver(); in.RecordedStop == nil {
			t.Fatal("a stop that comes from no archive was lifted")
		}
		f.kill()
		f.restoreHeld(f.rec.State())
		f.startController()
		in = takeOver()
		if f.apply(); in.RecordedStop != nil || f.runningTotal() != 1 {
			t.Errorf("%d guests run, and the stop is %v", f.runningTotal(), in.RecordedStop)
		}
	})
}

// A commit that leaves the spec as it was doesn't take back what was applied over its branch.
func TestUnchangedSpecLeavesAnOverride(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 1, false)
		f.startController()
		defer f.kill()
		merge := func(commit string) driftcontrol.Decision {
			wanted := f.copySpec()
			out, err := f.c.Offer(t.Context(), driftcontrol.Offer{Spec: &wanted, Commit: commit, Folder: "main",
				Review: func(context.Context, state.State, *plan.Plan) (*state.Provenance, []string) {
					return &state.Provenance{Source: "main", Branch: "main"}, nil
				}}, planner.Policy{})
			if err != nil {
				t.Fatal(err)
			}
			time.Sleep(10 * time.Minute)
			return out
		}
		f.wantInstances(1)
		merge("a")
		byHand := f.copySpec()
		byHand.Instances[0].State = spec.Stopped
		plan, _, err := f.c.Plan(t.Context(), &byHand, plan.Options{})
		if err == nil {
			_, err = f.c.Approve(t.Context(), planner.Approval{Spec: &byHand, Base: plan.Base, Digest: plan.Digest,
				Request: "by-hand", Provenance: &state.Provenance{Over: "main"}})
		}
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Minute)
		if out := merge("b"); out.Waiting == "" || f.runningTotal() != 0 {
			t.Errorf("%d guests run after %+v", f.runningTotal(), out)
		}
		f.wantInstances(2)
		if out := merge("c"); f.runningTotal() != 2 {
			t.Errorf("%d guests run after %+v", f.runningTotal(), out)
		}
	})
}
