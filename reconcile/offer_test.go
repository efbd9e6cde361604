package reconcile_test

import (
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/spec"
)

// offer offers the lab's spec as a folder would.
func (l *lab) offer(policy planner.Policy) driftcontrol.Decision {
	l.t.Helper()
	wanted := l.copySpec()
	out, err := l.c.Offer(l.t.Context(), driftcontrol.Offer{Spec: &wanted, By: "test", Folder: "/srv/fleet"}, policy)
	if err != nil {
		l.t.Fatal(err)
	}
	return out
}

// TestOffer checks the decision on a saved spec under each policy.
func TestOffer(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*lab)
		policy planner.Policy
		want   string // approved, waiting, same or refused
		why    string
	}{
		"nothing new": {func(*lab) {}, planner.Policy{}, "same", ""},
		"more":        {func(l *lab) { l.wantInstances(12) }, planner.Policy{}, "approved", ""},
		"one less, safe": {func(l *lab) { l.wantInstances(9) }, planner.Policy{},
			"waiting", "1 instance would be terminated"},
		"one less, all": {func(l *lab) { l.wantInstances(9) }, planner.Policy{Auto: planner.AutoAll}, "approved", ""},
		"many less, all": {func(l *lab) { l.wantInstances(3) }, planner.Policy{Auto: planner.AutoAll},
			"waiting", "the limit is 1"},
		"many less, no cap": {func(l *lab) { l.wantInstances(3) },
			planner.Policy{Auto: planner.AutoAll, Cap: planner.Cap{Off: true}}, "approved", ""},
		"many less, wide cap": {func(l *lab) { l.wantInstances(3) },
			planner.Policy{Auto: planner.AutoAll, Cap: planner.Cap{Share: 0.7}}, "approved", ""},
		"drain": {func(l *lab) { l.setMode(1, spec.ModeDrain) }, planner.Policy{}, "approved", ""},
		"more, none": {func(l *lab) { l.wantInstances(12) }, planner.Policy{Auto: planner.AutoNone},
			"waiting", "auto_apply is none"},
		"host with guests": {func(l *lab) { l.spec.Hosts = l.spec.Hosts[1:] }, planner.Policy{Auto: planner.AutoAll},
			"refused", ""},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, 2, true)
				l.startController()
				defer l.kill()
				l.wantInstances(10)
				l.apply()
				revision := l.rec.State().Revision
				c.change(l)
				out := l.offer(c.policy)
				got := "nothing"
				switch {
				case out.Same:
					got = "same"
				case len(out.Refused) > 0:
					got = "refused"
				case out.Waiting != "":
					got = "waiting"
				case out.Revision > revision:
					got = "approved"
				}
				if got != c.want || !strings.Contains(strings.Join(out.WaitReasons, "; "), c.why) {
					t.Errorf("%s, %q; want %s, %q", got, out.WaitReasons, c.want, c.why)
				}
				if waits := l.rec.State().Plans.Len(); (waits == 1) != (c.want == "waiting") {
					t.Errorf("%d plans wait", waits)
				}
				if now := l.rec.State().Revision; (now > revision) != (c.want == "approved") {
					t.Errorf("revision %d, was %d", now, revision)
				}
			})
		})
	}
}

// A newer spec replaces the waiting one, and reverting the edit drops it.
func TestOfferSupersedes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, true)
		l.startController()
		defer l.kill()
		l.wantInstances(4)
		l.apply()
		l.wantInstances(2)
		first := l.offer(planner.Policy{}).Waiting
		l.wantInstances(1)
		second := l.offer(planner.Policy{}).Waiting
		if _, waits := l.rec.State().Plans.Get(first); waits || first == second {
			t.Errorf("%s still waits beside %s", first, second)
		}
		if again := l.offer(planner.Policy{}).Waiting; again != second {
			t.Errorf("the same plan waits as %s, before as %s", again, second)
		}
		l.wantInstances(4)
		if out := l.offer(planner.Policy{}); !out.Same || l.rec.State().Plans.Len() != 0 {
			t.Errorf("%+v, %d plans wait", out, l.rec.State().Plans.Len())
		}
	})
}

// A waiting plan that has become stale is recomputed when it is approved.
func TestApproveWhatWaited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, true)
		l.startController()
		defer l.kill()
		l.wantInstances(4)
		l.apply()
		before := l.copySpec()
		l.wantInstances(3)
		out := l.offer(planner.Policy{})
		l.spec = before
		l.setMode(1, spec.ModeCordon)
		l.apply() // another apply comes first
		if _, waits := l.rec.State().Plans.Get(out.Waiting); waits {
			t.Fatal("what waited of the stack still does, though a newer revision is in force")
		}
		l.wantInstances(3)
		out = l.offer(planner.Policy{})
		pending, _ := l.rec.State().Plans.Get(out.Waiting)
		wanted, err := l.rec.State().SpecOf(&pending.Manifest)
		if err != nil {
			t.Fatal(err)
		}
		in, host := l.vm(3)
		if err := l.openHost(host).DestroyDomain(t.Context(), in.UUID); err != nil {
			t.Fatal(err)
		}
		other, host := l.vm(0)
		if err := l.openHost(host).DestroyDomain(t.Context(), other.UUID); err != nil { // now there is more to do
			t.Fatal(err)
		}
		a := planner.Approval{
			Spec: wanted, Base: pending.Base, Digest: pending.Digest, By: "test", Request: "r1", Pending: pending.ID,
		}
		approved, err := l.c.Approve(t.Context(), a)
		if err != nil || !approved.Stale {
			t.Fatalf("%+v, %v; want a new plan", approved, err)
		}
		a.Base, a.Digest = approved.Plan.Base, approved.Plan.Digest
		if approved, err = l.c.Approve(t.Context(), a); err != nil || approved.Stale {
			t.Fatalf("%+v, %v", approved, err)
		}
		if err := l.c.AwaitOperations(t.Context(), approved.Operations); err != nil {
			t.Fatal(err)
		}
		if l.rec.State().Plans.Len() != 0 || l.runningTotal() != 3 {
			t.Errorf("%d plans wait, %d guests", l.rec.State().Plans.Len(), l.runningTotal())
		}
	})
}

// A member with an outdated copy of the spec directory must not undo a newer apply.
func TestOfferOfAnOldCopyWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, true)
		l.startController()
		defer l.kill()
		l.wantInstances(2)
		l.apply()
		saved := time.Now()
		old := l.copySpec()
		time.Sleep(time.Minute)
		l.wantInstances(3)
		l.apply()
		for _, c := range []struct {
			saved time.Time
			waits bool
		}{{saved, true}, {time.Now().Add(time.Second), false}} {
			out, err := l.c.Offer(t.Context(), driftcontrol.Offer{Spec: &old, By: "test", Folder: "/srv/fleet",
				Saved: c.saved}, planner.Policy{Auto: planner.AutoAll})
			if err != nil || (out.Waiting != "") != c.waits {
				t.Errorf("saved %v: %+v, %v", c.saved, out, err)
			}
		}
	})
}

// The same spec sealed with another key undoes nothing, so it is applied although its files are older than the current
// revision.
func TestOfferResealed(t *testing.T) {
	for name, c := range map[string]struct {
		hmac  string
		waits bool
	}{
		"compared as before": {"a", false},
		"compared anew":      {"b", true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, 2, true)
				l.startController()
				defer l.kill()
				l.wantInstances(1)
				sealed := func(hmac, key string) spec.Secret {
					return spec.Secret{HMAC: []byte(hmac), Sealed: []byte("sealed with " + key)}
				}
				l.spec.Hosts[0].Fence = &spec.Fence{
					Agent: "f", Options: map[string]spec.Secret{"password": sealed("a", "first")},
				}
				saved := time.Now()
				time.Sleep(time.Minute)
				l.apply()
				key, tries := "", 0
				wanted := l.copySpec()
				o := driftcontrol.Offer{
					Spec: &wanted, By: "test", Folder: "/srv/fleet", Saved: saved,
					Seal: func(s *spec.Spec) (*spec.Spec, error) {
						if tries++; key == "" {
							return nil, errors.New("no key")
						}
						apart := *s
						apart.Hosts = slices.Clone(s.Hosts)
						apart.Hosts[0].Fence = &spec.Fence{
							Agent: "f", Options: map[string]spec.Secret{"password": sealed(c.hmac, key)},
						}
						return &apart, nil
					},
				}
				if _, err := l.c.Offer(t.Context(), o, planner.Policy{}); err == nil {
					t.Error("offered without a key")
				}
				key = "second" // meanwhile
				out, err := l.c.Offer(t.Context(), o, planner.Policy{})
				if err != nil || (out.Waiting != "") != c.waits || tries != 2 {
					t.Fatalf("%+v, %v after %d tries", out, err, tries)
				}
				if now := string(
					l.rec.State().Desired.Spec.Hosts[0].Fence.Options["password"].Sealed); (now ==
					"sealed with second") == c.waits {
					t.Errorf("in force: %s", now)
				}
			})
		})
	}
}

// Of several saves in a row only the last counts, and a drift controller takes it up while an earlier one is carried
// out.
func TestSpecQueueKeepsTheLast(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, true)
		l.startController()
		defer l.kill()
		offers := driftcontrol.NewSpecQueue()
		defer l.startDriftController(driftcontrol.Options{
			Offers: offers, Policy: func() planner.Policy {
				return planner.Policy{Auto: planner.AutoAll, Cap: planner.Cap{Off: true}}
			},
		})()
		var decided atomic.Int32
		for n := 1; n <= 5; n++ {
			l.wantInstances(n)
			wanted := l.copySpec()
			offers.Put(driftcontrol.Offer{
				Spec: &wanted, By: "test", Folder: "/srv/fleet", Done: func(_ driftcontrol.Decision, err error) {
					if err != nil {
						t.Error(err)
					}
					decided.Add(1)
				},
			})
		}
		time.Sleep(time.Minute)
		if n := decided.Load(); n == 0 || n > 2 || l.runningTotal() != 5 {
			t.Errorf("%d offers were taken up, %d guests run\n%s", n, l.runningTotal(), l.dump())
		}
		l.checkPlanEmpty()
	})
}

// A refused offer is judged again after a new revision or finished work, and otherwise only once a minute.
func TestRefusedOfferIsJudgedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, true)
		l.startController()
		defer l.kill()
		l.wantInstances(2)
		l.apply()
		offers := driftcontrol.NewSpecQueue()
		defer l.startDriftController(driftcontrol.Options{
			Offers: offers, Policy: func() planner.Policy {
				return planner.Policy{Auto: planner.AutoAll, Cap: planner.Cap{Off: true}}
			},
		})()
		both := l.spec.Hosts
		l.spec.Hosts = both[:1]
		wanted := l.copySpec() // kvm2 still has a guest
		l.spec.Hosts = both
		var refused, done atomic.Int32
		offers.Put(driftcontrol.Offer{
			Spec: &wanted, By: "test", Folder: "/srv/fleet", Done: func(o driftcontrol.Decision, err error) {
				if len(o.Refused) > 0 {
					refused.Add(1)
				} else if err == nil {
					done.Add(1)
				}
			},
		})
		time.Sleep(10 * time.Minute)
		if n := refused.Load(); n < 9 || n > 11 || done.Load() != 0 {
			t.Fatalf("refused %d times, done %d times", refused.Load(), done.Load())
		}
		l.setMode(2, spec.ModeDrain)
		l.apply()
		time.Sleep(time.Minute)
		if st := l.rec.State(); done.Load() != 1 || len(st.Desired.Spec.Hosts) != 1 {
			t.Errorf("refused %d times, done %d times; %d hosts in force",
				refused.Load(), done.Load(), len(st.Desired.Spec.Hosts))
		}
	})
}

// An offer waits for approval again after another revision supersedes it, but not after a user drops it.
func TestSupersededOfferWaitsAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, true)
		l.startController()
		defer l.kill()
		l.wantInstances(4)
		l.apply()
		offers := driftcontrol.NewSpecQueue()
		defer l.startDriftController(driftcontrol.Options{Offers: offers})()
		l.wantInstances(3)
		wanted := l.copySpec()
		offers.Put(driftcontrol.Offer{Spec: &wanted, By: "test", Folder: "/srv/fleet"})
		someoneElseWants := func(n int) {
			time.Sleep(time.Minute)
			l.wantInstances(n)
			l.apply()
			time.Sleep(time.Minute)
		}
		someoneElseWants(5)
		var waits []string
		for id, p := range l.rec.State().Plans.All() {
			waits = append(waits, id)
			if p.Base != l.rec.State().Revision {
				t.Errorf("plan %s is for revision %d, %d is in force", id, p.Base, l.rec.State().Revision)
			}
		}
		if len(waits) != 1 {
			t.Fatalf("%d plans wait after another revision", len(waits))
		}
		if err := l.c.Drop(t.Context(), waits[0], "no", "test"); err != nil {
			t.Fatal(err)
		}
		someoneElseWants(6)
		if n := l.rec.State().Plans.Len(); n != 0 {
			t.Errorf("a dropped plan waits again")
		}
	})
}

// A rejection holds until the spec is saved again, even across a restart.
func TestDroppedOfferIsNotAskedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, true)
		l.startController()
		defer l.kill()
		l.wantInstances(4)
		l.apply()
		l.wantInstances(3)
		wanted := l.copySpec()
		time.Sleep(time.Second)
		saved := time.Now()
		offered := func(saved time.Time) driftcontrol.Decision {
			time.Sleep(time.Second)
			out, err := l.c.Offer(t.Context(), driftcontrol.Offer{Spec: &wanted, By: "test", Folder: "/srv/fleet",
				Saved: saved}, planner.Policy{Auto: planner.AutoSafe})
			if err != nil {
				t.Fatal(err)
			}
			return out
		}
		id := offered(saved).Waiting
		if err := l.c.Drop(t.Context(), id, "ann needs it", "bob"); err != nil || id == "" {
			t.Fatal(id, err)
		}
		if out := offered(saved); out.Waiting != "" || out.Dropped != "plan "+id+" was dropped by bob: ann needs it" {
			t.Errorf("after a restart: %+v", out)
		}
		if out := offered(time.Now()); out.Waiting != id {
			t.Errorf("saved again: %+v", out)
		}
	})
}

// While most hosts are unreachable, every offer needs approval.
func TestOfferWhileCutOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 3, true)
		l.setSettings(state.Settings{AutoApply: state.ApplyAll, CapPercent: 100})
		l.startController()
		defer l.kill()
		l.wantInstances(3)
		l.apply()
		offers := driftcontrol.NewSpecQueue()
		defer l.startDriftController(driftcontrol.Options{Offers: offers})()
		time.Sleep(2 * time.Minute)
		for _, line := range []string{"cut kvm1", "cut kvm2"} {
			if err := l.world.Do(line); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(2 * time.Minute)
		l.wantInstances(5)
		wanted := l.copySpec()
		offers.Put(driftcontrol.Offer{Spec: &wanted, By: "test", Folder: "/srv/fleet"})
		time.Sleep(time.Minute)
		if n := l.rec.State().Plans.Len(); n != 1 || l.rec.State().Revision != 1 {
			t.Errorf("%d plans wait, revision %d", n, l.rec.State().Revision)
		}
	})
}
