package identity

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/refs"
	"github.com/novaplan/novaplan/spec"
)

// WithShuffles returns the proposal with each move marked as taking effect with this revision or not. Moved blocks only
// confirm a shuffle; the elements themselves determine whether there is one. A block that has done its work can
// therefore stay in the files without moving anything twice.
func WithShuffles(st state.State, base, proposed *spec.Spec) *spec.Spec {
	proposed = MarkMoves(st, base, proposed)
	next := *proposed
	if len(next.Moved) == 0 && len(next.Removed) == 0 { // No shuffle can be confirmed.
		return &next
	}
	ed := proposedEdit(st, base, proposed)
	var all []*shuffle
	for _, m := range ed.matches() {
		found, _ := m.shuffles()
		all = append(all, found...)
	}
	for _, s := range feasibleShuffles(slices.DeleteFunc(all, func(s *shuffle) bool {
		return !s.isConfirmed(&next) || findBusy(st, s) != ""
	}), ed.exists) {
		s.markIn(&next, ed.exists)
	}
	return &next
}

// MarkMoves marks the moves that lead to an address which is still in use. Those written for this revision are applied
// all at once. Between the elements of a list, they only confirm a shuffle. The marks of earlier revisions are
// discarded.
func MarkMoves(st state.State, base, proposed *spec.Spec) *spec.Spec {
	s := *proposed
	exists := existsIn(st)
	s.Removed = nil
	for _, r := range proposed.Removed {
		if r.Parked != "" && r.Parked == r.From || slices.ContainsFunc(s.Removed, func(o spec.Removed) bool {
			return o.From == r.From && o.Destroy == r.Destroy
		}) {
			continue
		}
		r.Parked = ""
		s.Removed = append(s.Removed, r)
	}
	for _, r := range base.Removed { // An earlier removed block still applies to a parked element that exists.
		if r.Parked != "" && exists(r.Parked) {
			s.Removed = append(s.Removed,
				spec.Removed{From: r.Parked, Destroy: r.Destroy, Source: r.Source, Parked: r.Parked})
		}
	}
	if len(proposed.Moved) == 0 {
		return &s
	}
	seen := map[[2]spec.Address]bool{}
	s.Moved = filterMoves(proposed.Moved, func(m *spec.Moved) bool {
		pair := [2]spec.Address{m.From, m.To}
		first := !seen[pair]
		seen[pair] = true
		return first
	})
	(&exchange{base: base, next: &s, exists: exists, had: refs.Declared(base), wanted: refs.Declared(&s)}).mark(
		recordedAddresses(st))
	return &s
}

func filterMoves(moves []spec.Moved, wanted func(*spec.Moved) bool) []spec.Moved {
	var kept []spec.Moved
	for i := range moves {
		if wanted(&moves[i]) {
			kept = append(kept, moves[i])
		}
	}
	return kept
}

// feasibleShuffles drops the shuffles that would take an address from an element that keeps it.
func feasibleShuffles(all []*shuffle, exists func(spec.Address) bool) []*shuffle {
	for {
		leaves := map[spec.Address]bool{}
		for _, s := range all {
			for _, a := range s.vacatedAddresses() {
				leaves[a] = true
			}
		}
		taken := func(s rename) bool { return exists(s.to) && !leaves[s.to] }
		before := len(all)
		if all = slices.DeleteFunc(all, func(s *shuffle) bool {
			return slices.ContainsFunc(s.renames, taken)
		}); len(all) == before {
			return all
		}
	}
}

// markIn marks the moved and removed blocks of a shuffle in next as taking effect with this revision.
func (s *shuffle) markIn(next *spec.Spec, exists func(spec.Address) bool) {
	next.Moved = slices.Clone(next.Moved)
	for _, one := range s.renames {
		i := slices.IndexFunc(next.Moved, func(m spec.Moved) bool { return m.From == one.from && m.To == one.to })
		if i < 0 {
			i, next.Moved = len(next.Moved),
				append(next.Moved, spec.Moved{From: one.from, To: one.to, Source: one.source})
		}
		next.Moved[i].Shift = spec.ShiftNow
	}
	next.Removed = slices.Clone(next.Removed)
	for _, e := range s.displaced {
		if i := slices.IndexFunc(next.Removed, func(r spec.Removed) bool {
			return r.From == e.address && r.Parked == ""
		}); i >= 0 {
			next.Removed[i].Parked = parkingAddress(e.address.Block(), e.name, next, exists)
		}
	}
}

// parkingAddress returns a free address for a displaced element. It uses the name as the key, which no list with count
// does.
func parkingAddress(block spec.Address, name string, next *spec.Spec, exists func(spec.Address) bool) spec.Address {
	wanted := refs.Declared(&spec.Spec{Instances: next.Instances, Volumes: next.Volumes, Snapshots: next.Snapshots})
	for _, r := range next.Removed {
		wanted[r.Parked] = true
	}
	a := block.Key(name)
	for n := 2; exists(a) || wanted[a]; n++ {
		a = block.Key(fmt.Sprintf("%s-%d", name, n))
	}
	return a
}

// ShuffleExpander returns a function that extends a selection to all shuffled elements if it contains one. Applied
// alone, that one would be mistaken for another.
func ShuffleExpander(st state.State, base, proposed *spec.Spec) func([]spec.Address) []spec.Address {
	ed := proposedEdit(st, base, proposed)
	var all []spec.Address
	for _, m := range ed.matches() {
		found, _ := m.shuffles()
		for _, s := range found {
			if s.list != "" {
				all = append(all, s.list)
			}
			for _, one := range s.renames {
				all = append(all, one.from, one.to)
			}
		}
	}
	for _, m := range proposed.Moved {
		if m.Shift == spec.ShiftNow {
			all = append(all, m.From, m.To)
		}
	}
	return func(chosen []spec.Address) []spec.Address {
		if slices.ContainsFunc(chosen, func(a spec.Address) bool {
			return slices.Contains(all, a) || slices.Contains(all, a.Block())
		}) {
			return append(slices.Clip(chosen), all...)
		}
		return chosen
	}
}
