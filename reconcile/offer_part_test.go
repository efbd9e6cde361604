package reconcile_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/spec"
)

// A termination waits for approval while an unrelated drain proceeds. Above the cap both wait.
func TestOfferGoesAheadInPart(t *testing.T) {
	for name, c := range map[string]struct {
		less   int
		drains bool
	}{"below the cap": {1, true}, "above the cap": {3, false}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, 3, true)
				l.startController()
				defer l.kill()
				l.wantInstances(9)
				l.apply()
				l.wantInstances(9 - c.less)
				l.setMode(1, spec.ModeDrain)
				out := l.offer(planner.Policy{})
				if out.Waiting == "" || !strings.Contains(strings.Join(out.WaitReasons, "; "), "terminated") {
					t.Errorf("the termination doesn't wait: %+v", out)
				}
				st := l.rec.State()
				if drains := st.Desired.Spec.Hosts[0].Mode == spec.ModeDrain; drains != c.drains ||
					len(st.Desired.Spec.Instances) != 9 {
					t.Errorf("drains: %v, want %v; %d instances are wanted, want 9",
						drains, c.drains, len(st.Desired.Spec.Instances))
				}
			})
		})
	}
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
