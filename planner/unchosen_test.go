package planner

import (
	"slices"
	"testing"

	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

func changedAddresses(p *plan.Plan) (all []spec.Address) {
	for _, ch := range p.Changes {
		all = append(all, ch.Address)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

func TestSelectionLimitsRepairs(t *testing.T) {
	for name, spoil := range map[string]func(*testFleet, *observed.Domain){
		"stopped":   func(_ *testFleet, d *observed.Domain) { d.Power = observed.PowerOff },
		"crashed":   func(_ *testFleet, d *observed.Domain) { d.Power = observed.PowerCrashed },
		"saved":     func(_ *testFleet, d *observed.Domain) { d.Power = observed.PowerSaved },
		"paused":    func(_ *testFleet, d *observed.Domain) { d.Power = observed.PowerPaused },
		"redefined": func(_ *testFleet, d *observed.Domain) { d.VCPUs += 3 },
		"missing":   func(_ *testFleet, d *observed.Domain) { d.UUID, d.Name, d.Cluster = "another", "another", "" },
	} {
		s := fleetSpec(1, inst("a", "small"), inst("b", "small"))
		w := newTestFleet(t, s)
		w.converge(s)
		b, _ := w.st.Instances.Get("instance.b")
		spoil(w, w.domain(b))
		for _, c := range []struct {
			options  plan.Options
			repaired bool
		}{
			{plan.Options{}, true},
			{plan.Options{Target: []spec.Address{"instance.b"}}, true},
			{plan.Options{Exclude: []spec.Address{"instance.a"}}, true},
			{plan.Options{Target: []spec.Address{"instance.a"}}, false},
			{plan.Options{Target: []spec.Address{"host.h1", "flavor.small"}}, false},
			{plan.Options{Exclude: []spec.Address{"instance.b"}}, false},
			{plan.Options{Target: []spec.Address{"instance.a"}, Destroy: true}, false},
			{plan.Options{Exclude: []spec.Address{"instance.b"}, Destroy: true}, false},
		} {
			if got := changedAddresses(w.plan(s, c.options)); slices.Contains(got, "instance.b") != c.repaired {
				t.Errorf("%s, with %+v: the plan changes %v", name, c.options, got)
			}
		}
	}
}

// What an earlier apply has left undone waits too, as do the hosts that the target doesn't need.
func TestTargetLeavesUnrelatedWork(t *testing.T) {
	s := fleetSpec(3, inst("a", "small"), inst("b", "small"))
	s.Instances[0].Host, s.Instances[1].Host = "host.h1", "host.h2"
	w := newTestFleet(t, s)
	w.converge(s)
	next := edit(s, func(s *spec.Spec) {
		s.Hosts[1].Mode, s.Instances[1].Host = spec.ModeDrain, ""
		s.Instances = append(s.Instances, inst("c", "small"))
		s.Images = slices.Clone(s.Images)
		s.Images = append(s.Images, s.Images[0])
		last := &s.Images[len(s.Images)-1]
		last.Address, last.Name, last.Precache = "image.spare", "spare", &spec.Precache{}
	})
	w.approve(next, plan.Options{Hold: []spec.Address{"instance.b", "instance.c"}, Leave: []string{plan.ReasonPrecache}})
	w.obs.Hosts["host.h3"].Claimed, w.obs.Hosts["host.h3"].Inventory.Owner = false, ""
	if got := changedAddresses(w.plan(next, plan.Options{})); len(got) < 4 {
		t.Fatalf("the whole plan changes only %v", got)
	}
	if got := changedAddresses(w.plan(next, plan.Options{Target: []spec.Address{"instance.a"}})); len(got) > 0 {
		t.Errorf("with a target that lacks nothing, the plan changes %v", got)
	}
	got := changedAddresses(w.plan(next, plan.Options{Target: []spec.Address{"host.h2"}}))
	if !slices.Contains(got, "instance.b") || slices.Contains(got, "instance.c") {
		t.Errorf("with the draining host as its target, the plan changes %v", got)
	}
}
