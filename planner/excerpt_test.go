package planner

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"pgregory.net/rapid"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/property"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// tieAtRandom gives some instances hints and dependencies.
func tieAtRandom(r *rapid.T, s *spec.Spec) *spec.Spec {
	return edit(s, func(s *spec.Spec) {
		for i := range s.Instances {
			in := &s.Instances[i]
			if in.SameHost, in.DifferentHost, in.DependsOn = nil, nil, nil; i == 0 {
				continue
			}
			other := []spec.Address{s.Instances[rapid.IntRange(0, i-1).Draw(r, "other")].Address}
			switch rapid.IntRange(0, 5).Draw(r, "tie") {
			case 0:
				in.SameHost = other
			case 1, 2:
				in.DifferentHost = other
			case 3:
				in.DependsOn = other
			}
		}
	})
}

// A command gets the same plan from an excerpt as from the whole fleet, also amid other work.
func TestExcerptsChangeNoPlan(t *testing.T) {
	tier.Of(t, tier.Quick, tier.All)
	asks := []plan.Ask{
		{Action: plan.AskReboot}, {Action: plan.AskStart}, {Action: plan.AskStop}, {Action: plan.AskStop, Record: true},
		{Action: plan.AskMigrate}, {Action: plan.AskMigrate, Cold: true}, {Action: plan.AskSnapshot, Name: "s"},
		{Action: plan.AskBackup},
	}
	property.Check(t, func(r *rapid.T) {
		s := randomFleet(r)
		w := newTestFleet(r, s)
		for round := range rapid.IntRange(2, 5).Draw(r, "rounds") {
			s = tieAtRandom(r, mutate(r, s, round))
			w.passed += time.Duration(rapid.IntRange(0, 30).Draw(r, "hours")) * time.Hour
			w.approve(s, plan.Options{})
			for range rapid.SampledFrom([]int{2, 50, 50}).Draw(r, "steps") {
				if next := w.pending(); len(next) > 0 && w.start(next[0]) == nil {
					w.finish(next[0])
				}
			}
		}
		for _, in := range w.st.Instances.All() {
			for _, ask := range asks {
				ask.Instance = in.Address
				compareWithWhole(r, w, plan.Options{Asks: []plan.Ask{ask}, LeavesOthers: true,
					Leave: []string{plan.ReasonBackup}})
			}
		}
	})
}

func compareWithWhole(r *rapid.T, w *testFleet, o plan.Options) {
	guest := o.Asks[0].Instance
	whole := Compute(w.st, w.obs, w.now(), o)
	o.About = []spec.Address{guest}
	narrow := Compute(w.st, w.obs, w.now(), o)
	for _, op := range narrow.Operations { // As the controller does once it knows the destination.
		if op.To != "" {
			o.About = append(o.About, op.To)
		}
	}
	narrow = Compute(w.st, w.obs, w.now(), o)
	for _, p := range []*plan.Plan{whole, narrow} {
		isOfOther := func(m plan.Message) bool { return m.Address != guest && !m.Blocks }
		p.Warnings, p.Errors = slices.DeleteFunc(p.Warnings, isOfOther), slices.DeleteFunc(p.Errors, isOfOther)
	}
	if diff := cmp.Diff(whole, narrow, cmpopts.EquateEmpty(), cmpopts.IgnoreFields(plan.Plan{}, "Answers")); diff != "" {
		r.Fatalf("%+v: %s", o.Asks[0], diff)
	}
}

func TestExcerptsDoNotGrowWithTheFleet(t *testing.T) {
	sizes := map[string]bool{}
	for _, hosts := range []int{4, 40} {
		s := fleetSpec(hosts, many("web", "small", 3*hosts)...)
		w := newTestFleet(t, s)
		w.converge(s)
		part, seen, ok := Excerpt(w.st, w.obs, []spec.Address{s.Instances[0].Address})
		domains := 0
		for _, h := range seen.Hosts {
			domains += len(h.Domains)
		}
		sizes[fmt.Sprint(ok, part.Instances.Len(), len(part.Whole().Instances), part.Operations.Len(), domains)] = true
		pool := state.NewPool(s.Pools[0])
		for _, h := range s.Hosts {
			if got, want := part.PoolUsed(h.Address, pool), w.st.PoolUsed(h.Address, pool); got != want || want == 0 {
				t.Errorf("the excerpt has %d MiB in the pool of %s, and the record %d", got, h.Name, want)
			}
		}
	}
	if len(sizes) != 1 || !sizes["true 3 3 4 3"] {
		t.Errorf("the excerpts have these numbers of instances, blocks, operations and domains: %v", sizes)
	}
}
