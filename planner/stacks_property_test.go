package planner

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/property"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// TestTeamsDoNotDisturbEachOther lets three teams plan random edits against the same record, and then approve them one
// after the other while earlier operations are still under way.
func TestTeamsDoNotDisturbEachOther(t *testing.T) {
	tier.Of(t, tier.CI, tier.All)
	property.Check(t, func(r *rapid.T) {
		base := fleetSpec(6, inst("db", "small"))
		teams := []*spec.Spec{tenantSpec("ci"), tenantSpec("data"), tenantSpec("shop")}
		for _, team := range teams {
			base.Quotas = append(base.Quotas, spec.Quota{Stack: team.Stack, Limits: map[spec.Resource]int64{
				spec.QuotaInstances: 5, spec.QuotaRAM: rapid.Int64Range(4096, 12288).Draw(r, "ram"),
			}})
		}
		w := newTestFleet(r, base)
		w.converge(base)
		for round := range rapid.IntRange(1, 6).Draw(r, "rounds") {
			var edited []*spec.Spec
			var seen []*plan.Plan
			for _, team := range teams {
				edited = append(edited, editTeam(r, team, round))
				seen = append(seen, w.plan(edited[len(edited)-1], plan.Options{}))
			}
			for _, i := range rapid.Permutation([]int{0, 1, 2}).Draw(r, "order") {
				if seen[i].Blocked() == nil {
					w.approveTeam(r, edited[i], seen[i])
					teams[i] = edited[i]
				}
			}
			w.runAtRandom(r, forever)
			w.checkTeams(r)
		}
		for _, team := range teams {
			if p := w.plan(team, plan.Options{}); !p.Empty() {
				r.Fatalf("second plan of %s: %+v", team.Stack, p.Changes)
			}
		}
		checkRestored(r, w.st)
	})
}

// editTeam changes the count, flavor, state or name of a team's one block. All teams begin with the same names.
func editTeam(r *rapid.T, team *spec.Spec, round int) *spec.Spec {
	name, moved := "web", slices.Clone(team.Moved)
	if len(moved) > 0 {
		name = moved[len(moved)-1].To.Label()
	}
	if len(team.Instances) > 0 && rapid.IntRange(0, 4).Draw(r, "rename") == 0 {
		from := spec.NewAddress("instance", name).In(team.Stack)
		name = fmt.Sprint("web", round)
		moved = append(moved, spec.Moved{From: from, To: spec.NewAddress("instance", name).In(team.Stack)})
	}
	flavor := rapid.SampledFrom([]string{"small", "two", "three"}).Draw(r, "flavor")
	s := tenantSpec(team.Stack, many(name, flavor, rapid.IntRange(1, 6).Draw(r, "count"))...)
	s.Moved = moved
	for i := range s.Instances {
		s.Instances[i].Name = fmt.Sprint("web-", i)
		s.Instances[i].State = rapid.SampledFrom([]spec.Power{spec.Running, spec.Stopped}).Draw(r, "state")
	}
	return s
}

// approveTeam approves a spec whose plan was seen before other teams approved theirs.
func (w *testFleet) approveTeam(r *rapid.T, s *spec.Spec, seen *plan.Plan) {
	before := w.st
	p := w.approve(s, plan.Options{})
	if p.Base != seen.Base || p.Digest != seen.Digest {
		r.Fatalf("the plan of %s is stale: %q, and now %q", s.Stack, subjects(seen), subjects(p))
	}
	if len(p.Cancel) > 0 || slices.ContainsFunc(p.Operations, func(op state.Operation) bool {
		return op.Owner() != s.Stack
	}) {
		r.Fatalf("%s would withdraw %q and %q", s.Stack, p.Cancel, subjects(p))
	}
	for a, was := range before.Instances.All() {
		if is, _ := w.st.Instances.Get(a); was.Address.Tenant() != s.Stack && !reflect.DeepEqual(was, is) {
			r.Fatalf("%s changed %s from %+v to %+v", s.Stack, a, was, is)
		}
	}
	for _, id := range w.pending() {
		if rapid.Bool().Draw(r, "start") {
			w.start(id)
		}
	}
}

// checkTeams checks the quotas against the record alone, and that no two guests share an identifier.
func (w *testFleet) checkTeams(r *rapid.T) {
	count, ram, owners := map[string]int64{}, map[string]int64{}, map[string]spec.Address{}
	for _, in := range w.st.Instances.All() {
		count[in.Stack]++
		ram[in.Stack] += in.Size.MemoryMiB
		for _, id := range []string{in.UUID, in.Domain, in.NICs[0].IP, in.NICs[0].MAC} {
			if other := owners[id]; other != "" {
				r.Fatalf("%s and %s both have %s", other, in.Address, id)
			}
			owners[id] = in.Address
		}
	}
	for _, q := range w.st.Whole().Quotas {
		if count[q.Stack] > q.Limits[spec.QuotaInstances] || ram[q.Stack] > q.Limits[spec.QuotaRAM] {
			r.Fatalf("%s has %d instances with %d MiB; its quota is %v",
				q.Stack, count[q.Stack], ram[q.Stack], q.Limits)
		}
	}
}

// checkRestored checks that a member which starts from a snapshot has the same spec as one that applied every entry.
func checkRestored(r *rapid.T, st state.State) {
	var saved bytes.Buffer
	if err := state.Snapshot(st, &saved); err != nil {
		r.Fatal(err)
	}
	restored, err := state.Restored(&saved)
	if err != nil || !reflect.DeepEqual(restored.Whole(), st.Whole()) {
		r.Fatalf("restored %+v (%v), want %+v", restored.Whole(), err, st.Whole())
	}
}
