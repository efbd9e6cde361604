package planner

import (
	"testing"

	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

func explanations(p *plan.Plan) int {
	distinct := map[*placement.Placement]bool{}
	for _, u := range p.Unplaced {
		distinct[u.Placement] = true
	}
	return len(distinct)
}

func wrongFlavor(s *spec.Spec) { s.Flavors[1].RAM = 1 << 30 }

func TestEqualRequestsAreExplainedOnce(t *testing.T) {
	const zones = 2
	s := benchSpec(40, 10)
	w := newTestFleet(t, s)
	check := func(what string, p *plan.Plan, unplaced, explained int) {
		t.Helper()
		if len(p.Unplaced) != unplaced || explanations(p) != explained {
			t.Errorf("%s: %d unplaced with %d explanations, want %d with %d",
				what, len(p.Unplaced), explanations(p), unplaced, explained)
		}
	}
	check("new ones", w.plan(edit(s, wrongFlavor), plan.Options{}), 20, zones)
	check("asked to explain", w.plan(edit(s, wrongFlavor), plan.Options{Explain: true}), 20, 20)
	w.convergeInBulk(s)
	check("resized ones", w.plan(edit(s, wrongFlavor), plan.Options{}), 20, zones)
}

func BenchmarkWrongFlavor(b *testing.B) {
	s := edit(benchSpec(30_000, 3_000), wrongFlavor)
	w := newTestFleet(b, s)
	for b.Loop() {
		w.plan(s, plan.Options{})
	}
}
