package reconcile_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// A termination waits for approval while an unrelated drain proceeds, also above the cap.
func TestOfferGoesAheadInPart(t *testing.T) {
	for name, less := range map[string]int{"below the cap": 1, "above the cap": 3} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t, 3, true)
				f.startController()
				defer f.kill()
				f.wantInstances(9)
				f.apply()
				f.wantInstances(9 - less)
				f.setMode(1, spec.ModeDrain)
				out := f.offer(planner.Policy{})
				if out.Waiting == "" || !strings.Contains(strings.Join(out.WaitReasons, "; "), "terminated") {
					t.Errorf("the termination doesn't wait: %+v", out)
				}
				st := f.rec.State()
				if drains := st.Desired.Spec.Hosts[0].Mode == spec.ModeDrain; !drains ||
					len(st.Desired.Spec.Instances) != 9 {
					t.Errorf("drains: %v; %d instances are wanted, want 9", drains, len(st.Desired.Spec.Instances))
				}
			})
		})
	}
}

// A drain and its undo go ahead of a plan that is above the cap, which can be approved afterwards.
func TestModesGoAheadOfWhatWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, save := watchedFleet(t)
		f.setSettings(state.Settings{})
		f.wantInstances(2)
		for _, mode := range []spec.Mode{spec.ModeActive, spec.ModeDrain, spec.ModeActive} {
			f.setMode(1, mode)
			save()
			time.Sleep(10 * time.Minute)
			if got := f.rec.State().Desired.Spec.Hosts[0].Mode; got != mode {
				t.Fatalf("the mode is %q, want %q", got, mode)
			}
			if on := f.runningByHost(); f.runningTotal() != 4 || mode == spec.ModeDrain && on["kvm1"] > 0 {
				t.Fatalf("mode %s: guests on %v", mode, on)
			}
			f.expectAttention("2 of 4 instances would change, and the limit is 1")
		}
		f.approvePending()
		time.Sleep(10 * time.Minute)
		if f.expectAttention(); f.runningTotal() != 2 {
			t.Errorf("%d guests after the approval\n%s", f.runningTotal(), f.dump())
		}
	})
}

// A commit withdraws the work that it makes obsolete, but not the moves of guests whose termination is still to be
// approved. Nor does a plan slip under the cap because some of those guests are being moved.
func TestMergedDrainEmptiesItsHost(t *testing.T) {
	for _, c := range []struct{ guests, left int }{{12, 2}, {4, 2}} {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(t, 2, true)
			f.spec.Migration.ParallelTotal = 1
			f.opts.Trace = func(state.Operation, string, operation.TracePoint) { time.Sleep(time.Second) }
			f.startController()
			defer f.kill()
			f.wantInstances(c.guests)
			f.apply()
			f.wantInstances(c.left)
			f.setMode(1, spec.ModeDrain)
			wanted := f.copySpec()
			out, err := f.c.Offer(t.Context(), driftcontrol.Offer{
				Spec: &wanted, By: "test", Folder: "main",
				Review: func(context.Context, state.State, *plan.Plan) (*state.Provenance, []string) {
					return &state.Provenance{Source: "main", Branch: "main"}, nil
				},
			}, planner.Policy{Auto: planner.AutoAll})
			time.Sleep(time.Hour)
			if on := f.runningByHost(); err != nil || out.Waiting == "" || on["kvm2"] != c.guests {
				t.Errorf("%v; plan %q waits; guests on %v\n%s", err, out.Waiting, on, f.dump())
			}
		})
	}
}

func TestDrainThatWaitsNeedsAttention(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, save := watchedFleet(t)
		f.setSettings(state.Settings{AutoApply: state.ApplyNone})
		f.setMode(1, spec.ModeDrain)
		save()
		time.Sleep(time.Minute)
		for id := range f.rec.State().Plans.All() {
			f.expectAttention("host.kvm1: the drain of host kvm1 waits for approval of plan "+id, "plan "+id+" waits")
		}
		f.approvePending()
		time.Sleep(10 * time.Minute)
		f.expectDrained()
	})
}

// An evacuation needs approval. It holds up the word that its host is off, but not the drain of another.
func TestModeThatNeedsApprovalWaitsAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 3, true)
		f.startController()
		defer f.kill()
		f.wantInstances(6)
		f.apply()
		f.killHost(1)
		time.Sleep(10 * time.Minute)
		f.setMode(2, spec.ModeDrain)
		out := f.offer(planner.Policy{})
		var held []planner.ModeChange
		for _, clause := range out.WaitReasons {
			if m, ok := planner.ParseHeldMode(clause); ok {
				held = append(held, m)
			}
		}
		hosts := f.rec.State().Desired.Spec.Hosts
		if hosts[0].Mode == spec.ModeFenced || hosts[1].Mode != spec.ModeDrain || len(held) != 1 ||
			held[0] != (planner.ModeChange{Host: "host.kvm1", Noun: "fencing"}) {
			t.Errorf("modes %q and %q; it waits because %q", hosts[0].Mode, hosts[1].Mode, out.WaitReasons)
		}
	})
}

// A waiting offer is judged again when the policy is relaxed, and its sender is notified if it is dropped.
func TestWhatWaitsIsFollowed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		f.startController()
		defer f.kill()
		f.wantInstances(4)
		f.apply()
		offers := driftcontrol.NewSpecQueue()
		defer f.startDriftController(driftcontrol.Options{Offers: offers})()
		dropped := make(chan string, 5)
		offer := func(n int) {
			f.wantInstances(n)
			wanted := f.copySpec()
			offers.Put(driftcontrol.Offer{
				Spec: &wanted, By: "test", Folder: "/srv/fleet", Done: func(o driftcontrol.Decision, _ error) {
					if o.Dropped != "" {
						dropped <- o.Dropped
					}
				},
			})
			time.Sleep(time.Minute)
		}
		offer(3)
		for id := range f.rec.State().Plans.All() {
			if err := f.c.Drop(t.Context(), id, "it is still needed", "ann"); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(time.Minute)
		select {
		case why := <-dropped:
			if !strings.Contains(why, "was dropped by ann: it is still needed") {
				t.Errorf("told %q", why)
			}
		default:
			t.Error("nobody was told")
		}
		offer(3)
		if n := f.rec.State().Plans.Len(); n != 1 {
			t.Fatalf("%d plans wait", n)
		}
		f.setSettings(state.Settings{AutoApply: state.ApplyAll})
		time.Sleep(time.Minute)
		if st := f.rec.State(); st.Plans.Len() != 0 || len(st.Desired.Spec.Instances) != 3 {
			t.Errorf("%d plans wait and %d instances are wanted, though all may be done unasked",
				st.Plans.Len(), len(st.Desired.Spec.Instances))
		}
	})
}
