package planner

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/novaplan/novaplan/internal/test/tooltest/property"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// The count and the check must agree with the plans that they foretell.
func TestCapacityAndSurvivalAgreeWithPlans(t *testing.T) {
	tier.Of(t, tier.CI, tier.All)
	property.Check(t, func(r *rapid.T) {
		w, s := crowdedFleet(r)
		w.resize(int64(len(s.Instances)+rapid.SampledFrom([]int{1000, 3}).Draw(r, "pool")) << 10)
		c := CapacityOf(w.st, w.obs, "")
		row := c.Flavors[slices.IndexFunc(c.Flavors, func(f plan.FlavorCapacity) bool { return f.Flavor == "g2" })]
		crowd := withNew(s, slices.Repeat([]int{2}, 60)...)
		if n := w.plan(crowd, plan.Options{}).Summary.Create; n != row.Now {
			r.Fatalf("%d are created: %+v", n, row)
		}
		least := row.Now
		for _, h := range s.Hosts {
			o := plan.Options{Lose: []spec.Address{h.Address}}
			fails := len(w.plan(s, o).Unplaced) > 0
			if fails != slices.Contains(c.Survival.Failing, h.Name) {
				r.Fatalf("the loss of %s fails: %t; %+v", h.Name, fails, c.Survival)
			}
			if least = min(least, w.plan(crowd, o).Summary.Create); fails {
				least = 0
			}
		}
		if least != row.OneHostLost {
			r.Fatalf("%d are created after the worst loss: %+v", least, row)
		}
	})
}

func TestSurvivalBlocksOnlyWhatTakesTheReserve(t *testing.T) {
	w, s := filledFleet(t, []int{8, 2}, []int{8}, []int{8})
	s = edit(s, func(s *spec.Spec) { s.Scheduler.Survive = &spec.Survive{OnFailure: "block"} })
	if p := w.converge(s); p.Survival.Checked != 3 || len(p.Survival.Failing) > 0 {
		t.Fatalf("%+v", p.Survival)
	}
	for name, next := range map[string]*spec.Spec{
		"create": withNew(s, 8), "drain": drain(s, "h3", spec.ModeDrain),
		"tenant": tenantSpec("shop", many("web", "two", 4)...),
	} {
		if m := w.plan(next, plan.Options{}).Blocked(); m == nil || m.Code != plan.CodeSurvival {
			t.Errorf("%s: %+v", name, m)
		}
	}
	fenced := w.fenceHost(s, "h3")
	wantMessage(t, w.converge(fenced), "the loss of host h1 can't be absorbed")
	w.converge(edit(fenced, func(s *spec.Spec) { s.Instances = slices.Delete(s.Instances, 1, 2) }))
}

func TestAssumedLossCountsTheGuestsThatStay(t *testing.T) {
	w, s := filledFleet(t, []int{8, 8}, []int{2}, []int{2})
	s = edit(s, func(s *spec.Spec) { s.Scheduler.Survive = &spec.Survive{} })
	lose := []spec.Address{s.Hosts[0].Address, s.Hosts[1].Address}
	wantMessage(t, w.plan(s, plan.Options{Lose: lose}), "the loss of host h1 can't be absorbed")
}

func TestSurvivalOfAZone(t *testing.T) {
	w, s := filledFleet(t, []int{8}, []int{8}, []int{4})
	s = edit(s, func(s *spec.Spec) {
		s.Scheduler.Survive = &spec.Survive{Loss: spec.LoseZone}
		s.Hosts[0].Zone, s.Hosts[1].Zone, s.Hosts[2].Zone = "zone.az1", "zone.az1", "zone.az2"
	})
	p := w.plan(s, plan.Options{})
	wantMessage(t, p, "the loss of zone az1 can't be absorbed")
	wantMessage(t, p, "need 16 GiB of memory, and the hosts that accept them have 12 GiB free")
	s.Instances[0].Zone = "zone.az1"
	if v := w.plan(s, plan.Options{}).Survival; len(v.Failing) > 0 || v.Bound != 1 {
		t.Errorf("%+v", v)
	}
}

func TestTheFollowerOfAPinnedGuestWaitsWithIt(t *testing.T) {
	w, s := filledFleet(t, []int{2, 2}, nil)
	p := w.plan(edit(s, func(s *spec.Spec) {
		s.Scheduler.Survive = &spec.Survive{}
		s.Instances[0].Host, s.Instances[1].SameHost = "host.h1", []spec.Address{s.Instances[0].Address}
	}), plan.Options{})
	if len(p.Survival.Failing) > 0 || p.Survival.Bound != 2 {
		t.Errorf("%+v", p.Survival)
	}
}

func TestARebalanceKeepsTheReserve(t *testing.T) {
	w, s := filledFleet(t, []int{12}, []int{4, 4, 4, 4}, nil)
	s = edit(s, func(s *spec.Spec) { s.Scheduler.Survive = &spec.Survive{OnFailure: "block"} })
	w.converge(s)
	p := w.maintain(plan.Options{Rebalance: &spec.Rebalance{}})
	wantMessage(t, p, "would break N+1")
	wantSubjects(t, p, "migrate instance.h2-0")
	w.run()
	w.converge(s)
}
