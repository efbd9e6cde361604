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
				l := newLab(t, 3, true)
				l.startController()
				defer l.kill()
				l.wantInstances(9)
				l.apply()
				l.wantInstances(9 - less)
				l.setMode(1, spec.ModeDrain)
				out := l.offer(planner.Policy{})
				if out.Waiting == "" || !strings.Contains(strings.Join(out.WaitReasons, "; "), "terminated") {
					t.Errorf("the termination doesn't wait: %+v", out)
				}
				st := l.rec.State()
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
		l, save := watchedLab(t)
		l.setSettings(state.Settings{})
		l.wantInstances(2)
		for _, mode := range []spec.Mode{spec.ModeActive, spec.ModeDrain, spec.ModeActive} {
			l.setMode(1, mode)
			save()
			time.Sleep(10 * time.Minute)
			if got := l.rec.State().Desired.Spec.Hosts[0].Mode; got != mode {
				t.Fatalf("the mode is %q, want %q", got, mode)
			}
			if on := l.runningByHost(); l.runningTotal() != 4 || mode == spec.ModeDrain && on["kvm1"] > 0 {
				t.Fatalf("mode %s: guests on %v", mode, on)
			}
			l.expectAttention("2 of 4 instances would change, and the limit is 1")
		}
		l.approvePending()
		time.Sleep(10 * time.Minute)
		if l.expectAttention(); l.runningTotal() != 2 {
			t.Errorf("%d guests after the approval\n%s", l.runningTotal(), l.dump())
		}
	})
}

// A commit withdraws the work that it makes obsolete, but not the moves of guests whose termination is still to be
// approved. Nor does a plan slip under the cap because some of those guests are being moved.
func TestMergedDrainEmptiesItsHost(t *testing.T) {
	for _, c := range []struct{ guests, left int }{{12, 2}, {4, 2}} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t, 2, true)
			l.spec.Migration.ParallelTotal = 1
			l.opts.Trace = func(state.Operation, string, operation.TracePoint) { time.Sleep(time.Second) }
			l.startController()
			defer l.kill()
			l.wantInstances(c.guests)
			l.apply()
			l.wantInstances(c.left)
			l.setMode(1, spec.ModeDrain)
			wanted := l.copySpec()
			out, err := l.c.Offer(t.Context(), driftcontrol.Offer{
				Spec: &wanted, By: "test", Folder: "main",
				Review: func(context.Context, state.State, *plan.Plan) (*state.Provenance, []string) {
					return &state.Provenance{Source: "main", Branch: "main"}, nil
				},
			}, planner.Policy{Auto: planner.AutoAll})
			time.Sleep(time.Hour)
			if on := l.runningByHost(); err != nil || out.Waiting == "" || on["kvm2"] != c.guests {
				t.Errorf("%v; plan %q waits; guests on %v\n%s", err, out.Waiting, on, l.dump())
			}
		})
	}
}

func TestDrainThatWaitsNeedsAttention(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, save := watchedLab(t)
		l.setSettings(state.Settings{AutoApply: state.ApplyNone})
		l.setMode(1, spec.ModeDrain)
		save()
		time.Sleep(time.Minute)
		for id := range l.rec.State().Plans.All() {
			l.expectAttention("host.kvm1: the drain of host kvm1 waits for approval of plan "+id, "plan "+id+" waits")
		}
		l.approvePending()
		time.Sleep(10 * time.Minute)
		l.expectDrained()
	})
}

// An evacuation needs approval. It holds up the word that its host is off, but not the drain of another.
func TestModeThatNeedsApprovalWaitsAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 3, true)
		l.startController()
		defer l.kill()
		l.wantInstances(6)
		l.apply()
		l.killHost(1)
		time.Sleep(10 * time.Minute)
		l.setMode(2, spec.ModeDrain)
		out := l.offer(planner.Policy{})
		var held []planner.ModeChange
		for _, clause := range out.WaitReasons {
			if m, ok := planner.ParseHeldMode(clause); ok {
				held = append(held, m)
			}
		}
		hosts := l.rec.State().Desired.Spec.Hosts
		if hosts[0].Mode == spec.ModeFenced || hosts[1].Mode != spec.ModeDrain || len(held) != 1 ||
			held[0] != (planner.ModeChange{Host: "host.kvm1", Noun: "fencing"}) {
			t.Errorf("modes %q and %q; it waits because %q", hosts[0].Mode, hosts[1].Mode, out.WaitReasons)
		}
	})
}

// A waiting offer is judged again when the policy is relaxed, and its sender is notified if it is dropped.
func TestWhatWaitsIsFollowed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, true)
		l.startController()
		defer l.kill()
		l.wantInstances(4)
		l.apply()
		offers := driftcontrol.NewSpecQueue()
		defer l.startDriftController(driftcontrol.Options{Offers: offers})()
		dropped := make(chan string, 5)
		offer := func(n int) {
			l.wantInstances(n)
			wanted := l.copySpec()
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
		for id := range l.rec.State().Plans.All() {
			if err := l.c.Drop(t.Context(), id, "it is still needed", "ann"); err != nil {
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
		if n := l.rec.State().Plans.Len(); n != 1 {
			t.Fatalf("%d plans wait", n)
		}
		l.setSettings(state.Settings{AutoApply: state.ApplyAll})
		time.Sleep(time.Minute)
		if st := l.rec.State(); st.Plans.Len() != 0 || len(st.Desired.Spec.Instances) != 3 {
			t.Errorf("%d plans wait and %d instances are wanted, though all may be done unasked",
				st.Plans.Len(), len(st.Desired.Spec.Instances))
		}
	})
}
