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

// TestOffer checks the decision on a saved spec under each policy.
func TestOffer(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*fleet)
		policy planner.Policy
		want   string // approved, waiting, same or refused
		why    string
	}{
		"nothing new": {func(*fleet) {}, planner.Policy{}, "same", ""},
		"more":        {func(f *fleet) { f.wantInstances(12) }, planner.Policy{}, "approved", ""},
		"one less, safe": {func(f *fleet) { f.wantInstances(9) }, planner.Policy{},
			"waiting", "1 instance would be terminated"},
		"one less, all": {func(f *fleet) { f.wantInstances(9) }, planner.Policy{Auto: planner.AutoAll}, "approved", ""},
		"many less, all": {func(f *fleet) { f.wantInstances(3) }, planner.Policy{Auto: planner.AutoAll},
			"waiting", "the limit is 1"},
		"many less, no cap": {func(f *fleet) { f.wantInstances(3) },
			planner.Policy{Auto: planner.AutoAll, Cap: planner.Cap{Off: true}}, "approved", ""},
		"many less, wide cap": {func(f *fleet) { f.wantInstances(3) },
			planner.Policy{Auto: planner.AutoAll, Cap: planner.Cap{Share: 0.7}}, "approved", ""},
		"drain": {func(f *fleet) { f.setMode(1, spec.ModeDrain) }, planner.Policy{}, "approved", ""},
		"more, none": {func(f *fleet) { f.wantInstances(12) }, planner.Policy{Auto: planner.AutoNone},
			"waiting", "auto_apply is none"},
		"host with guests": {func(f *fleet) { f.spec.Hosts = f.spec.Hosts[1:] }, planner.Policy{Auto: planner.AutoAll},
			"refused", ""},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t, 2, true)
				f.startController()
				defer f.kill()
				f.wantInstances(10)
				f.apply()
				revision := f.rec.State().Revision
				c.change(f)
				out := f.offer(c.policy)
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
				if waits := f.rec.State().Plans.Len(); (waits == 1) != (c.want == "waiting") {
					t.Errorf("%d plans wait", waits)
				}
				if now := f.rec.State().Revision; (now > revision) != (c.want == "approved") {
					t.Errorf("revision %d, was %d", now, revision)
				}
			})
		})
	}
}

// A newer spec replaces the waiting one, and reverting the edit drops it.
func TestOfferSupersedes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		f.startController()
		defer f.kill()
		f.wantInstances(4)
		f.apply()
		f.wantInstances(2)
		first := f.offer(planner.Policy{}).Waiting
		f.wantInstances(1)
		second := f.offer(planner.Policy{}).Waiting
		if _, waits := f.rec.State().Plans.Get(first); waits || first == second {
			t.Errorf("%s still waits beside %s", first, second)
		}
		if again := f.offer(planner.Policy{}).Waiting; again != second {
			t.Errorf("the same plan waits as %s, before as %s", again, second)
		}
		f.wantInstances(4)
		if out := f.offer(planner.Policy{}); !out.Same || f.rec.State().Plans.Len() != 0 {
			t.Errorf("%+v, %d plans wait", out, f.rec.State().Plans.Len())
		}
	})
}

// A waiting plan that has become stale is recomputed when it is approved.
func TestApproveWhatWaited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		f.startController()
		defer f.kill()
		f.wantInstances(4)
		f.apply()
		before := f.copySpec()
		f.wantInstances(3)
		out := f.offer(planner.Policy{})
		f.spec = before
		f.setMode(1, spec.ModeCordon)
		f.apply() // another apply comes first
		if _, waits := f.rec.State().Plans.Get(out.Waiting); waits {
			t.Fatal("what waited of the stack still does, though a newer revision is in force")
		}
		f.wantInstances(3)
		out = f.offer(planner.Policy{})
		pending, _ := f.rec.State().Plans.Get(out.Waiting)
		wanted, err := f.rec.State().SpecOf(&pending.Manifest)
		if err != nil {
			t.Fatal(err)
		}
		in, host := f.vm(3)
		if err := f.openHost(host).DestroyDomain(t.Context(), in.UUID); err != nil {
			t.Fatal(err)
		}
		other, host := f.vm(0)
		if err := f.openHost(host).DestroyDomain(t.Context(), other.UUID); err != nil { // now there is more to do
			t.Fatal(err)
		}
		a := planner.Approval{
			Spec: wanted, Base: pending.Base, Digest: pending.Digest, By: "test", Request: "r1", Pending: pending.ID,
		}
		approved, err := f.c.Approve(t.Context(), a)
		if err != nil || !approved.Stale {
			t.Fatalf("%+v, %v; want a new plan", approved, err)
		}
		a.Base, a.Digest = approved.Plan.Base, approved.Plan.Digest
		if approved, err = f.c.Approve(t.Context(), a); err != nil || approved.Stale {
			t.Fatalf("%+v, %v", approved, err)
		}
		if err := f.c.AwaitOperations(t.Context(), approved.Operations); err != nil {
			t.Fatal(err)
		}
		if f.rec.State().Plans.Len() != 0 || f.runningTotal() != 3 {
			t.Errorf("%d plans wait, %d guests", f.rec.State().Plans.Len(), f.runningTotal())
		}
	})
}

// A member with an outdated copy of the spec directory must not undo a newer apply.
func TestOfferOfAnOldCopyWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		f.startController()
		defer f.kill()
		f.wantInstances(2)
		f.apply()
		saved := time.Now()
		old := f.copySpec()
		time.Sleep(time.Minute)
		f.wantInstances(3)
		f.apply()
		for _, c := range []struct {
			saved time.Time
			waits bool
		}{{saved, true}, {time.Now().Add(time.Second), false}} {
			out, err := f.c.Offer(t.Context(), driftcontrol.Offer{Spec: &old, By: "test", Folder: "/srv/fleet",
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
				f := newFleet(t, 2, true)
				f.startController()
				defer f.kill()
				f.wantInstances(1)
				sealed := func(hmac, key string) spec.Secret {
					return spec.Secret{HMAC: []byte(hmac), Sealed: []byte("sealed with " + key)}
				}
				f.spec.Hosts[0].Fence = &spec.Fence{
					Agent: "f", Options: map[string]spec.Secret{"password": sealed("a", "first")},
				}
				saved := time.Now()
				time.Sleep(time.Minute)
				f.apply()
				key, tries := "", 0
				wanted := f.copySpec()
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
				if _, err := f.c.Offer(t.Context(), o, planner.Policy{}); err == nil {
					t.Error("offered without a key")
				}
				key = "second" // meanwhile
				out, err := f.c.Offer(t.Context(), o, planner.Policy{})
				if err != nil || (out.Waiting != "") != c.waits || tries != 2 {
					t.Fatalf("%+v, %v after %d tries", out, err, tries)
				}
				if now := string(
					f.rec.State().Desired.Spec.Hosts[0].Fence.Options["password"].Sealed); (now ==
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
		f := newFleet(t, 2, true)
		f.startController()
		defer f.kill()
		offers := driftcontrol.NewSpecQueue()
		defer f.startDriftController(driftcontrol.Options{
			Offers: offers, Policy: func() planner.Policy {
				return planner.Policy{Auto: planner.AutoAll, Cap: planner.Cap{Off: true}}
			},
		})()
		var decided atomic.Int32
		for n := 1; n <= 5; n++ {
			f.wantInstances(n)
			wanted := f.copySpec()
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
		if n := decided.Load(); n == 0 || n > 2 || f.runningTotal() != 5 {
			t.Errorf("%d offers were taken up, %d guests run\n%s", n, f.runningTotal(), f.dump())
		}
		f.checkPlanEmpty()
	})
}

// A refused offer is judged again after a new revision or finished work, and otherwise only once a minute.
func TestRefusedOfferIsJudgedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		f.startController()
		defer f.kill()
		f.wantInstances(2)
		f.apply()
		offers := driftcontrol.NewSpecQueue()
		defer f.startDriftController(driftcontrol.Options{
			Offers: offers, Policy: func() planner.Policy {
				return planner.Policy{Auto: planner.AutoAll, Cap: planner.Cap{Off: true}}
			},
		})()
		both := f.spec.Hosts
		f.spec.Hosts = both[:1]
		wanted := f.copySpec() // kvm2 still has a guest
		f.spec.Hosts = both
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
		f.setMode(2, spec.ModeDrain)
		f.apply()
		time.Sleep(time.Minute)
		if st := f.rec.State(); done.Load() != 1 || len(st.Desired.Spec.Hosts) != 1 {
			t.Errorf("refused %d times, done %d times; %d hosts in force",
				refused.Load(), done.Load(), len(st.Desired.Spec.Hosts))
		}
	})
}

// An offer waits for approval again after another revision supersedes it, but not after a user drops it.
func TestSupersededOfferWaitsAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		f.startController()
		defer f.kill()
		f.wantInstances(4)
		f.apply()
		offers := driftcontrol.NewSpecQueue()
		defer f.startDriftController(driftcontrol.Options{Offers: offers})()
		f.wantInstances(3)
		wanted := f.copySpec()
		offers.Put(driftcontrol.Offer{Spec: &wanted, By: "test", Folder: "/srv/fleet"})
		someoneElseWants := func(n int) {
			time.Sleep(time.Minute)
			f.wantInstances(n)
			f.apply()
			time.Sleep(time.Minute)
		}
		someoneElseWants(5)
		var waits []string
		for id, p := range f.rec.State().Plans.All() {
			waits = append(waits, id)
			if p.Base != f.rec.State().Revision {
				t.Errorf("plan %s is for revision %d, %d is in force", id, p.Base, f.rec.State().Revision)
			}
		}
		if len(waits) != 1 {
			t.Fatalf("%d plans wait after another revision", len(waits))
		}
		if err := f.c.Drop(t.Context(), waits[0], "no", "test"); err != nil {
			t.Fatal(err)
		}
		someoneElseWants(6)
		if n := f.rec.State().Plans.Len(); n != 0 {
			t.Errorf("a dropped plan waits again")
		}
	})
}

// A rejection holds until the spec is saved again, even across a restart.
func TestDroppedOfferIsNotAskedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		f.startController()
		defer f.kill()
		f.wantInstances(4)
		f.apply()
		f.wantInstances(3)
		wanted := f.copySpec()
		time.Sleep(time.Second)
		saved := time.Now()
		offered := func(saved time.Time) driftcontrol.Decision {
			time.Sleep(time.Second)
			out, err := f.c.Offer(t.Context(), driftcontrol.Offer{Spec: &wanted, By: "test", Folder: "/srv/fleet",
				Saved: saved}, planner.Policy{Auto: planner.AutoSafe})
			if err != nil {
				t.Fatal(err)
			}
			return out
		}
		id := offered(saved).Waiting
		if err := f.c.Drop(t.Context(), id, "ann needs it", "bob"); err != nil || id == "" {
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
		f := newFleet(t, 3, true)
		f.setSettings(state.Settings{AutoApply: state.ApplyAll, CapPercent: 100})
		f.startController()
		defer f.kill()
		f.wantInstances(3)
		f.apply()
		offers := driftcontrol.NewSpecQueue()
		defer f.startDriftController(driftcontrol.Options{Offers: offers})()
		time.Sleep(2 * time.Minute)
		for _, line := range []string{"cut kvm1", "cut kvm2"} {
			if err := f.world.Do(line); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(2 * time.Minute)
		f.wantInstances(5)
		wanted := f.copySpec()
		offers.Put(driftcontrol.Offer{Spec: &wanted, By: "test", Folder: "/srv/fleet"})
		time.Sleep(time.Minute)
		if n := f.rec.State().Plans.Len(); n != 1 || f.rec.State().Revision != 1 {
			t.Errorf("%d plans wait, revision %d", n, f.rec.State().Revision)
		}
	})
}
