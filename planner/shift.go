package planner

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// Moves by which things take each other's places are made by what the things are. The blocks in the folder say that
// somebody agreed; which of them mean anything now, the things themselves say. So blocks that did their work can stay
// there: they move nothing a second time.

// withShuffles returns proposed with such moves marked: those that are made with this revision, and those that aren't.
func withShuffles(st state.State, base, proposed *spec.Spec) *spec.Spec {
	proposed = marked(st, base, proposed)
	next := *proposed
	if st.Level < state.LevelContent { // a member of an older version couldn't read what is done
		next.Moved = keep(next.Moved, func(m *spec.Moved) bool { return m.Shift != spec.ShiftDone })
		return &next
	}
	ch := proposedChange(st, base, proposed)
	var all []*shuffle
	for _, m := range []*match{ch.machines, ch.volumes} {
		found, _ := m.shuffles()
		all = append(all, found...)
	}
	for _, s := range possible(slices.DeleteFunc(all, func(s *shuffle) bool {
		return !s.agreed(&next) || busy(st, s) != ""
	}), ch.there) {
		s.markIn(&next, ch.there)
	}
	return &next
}

// proposedChange compares a proposal whose moves are marked with the spec in force.
func proposedChange(st state.State, base, proposed *spec.Spec) *change {
	now := movesOf(proposed)
	making := map[spec.Address]bool{}
	for _, op := range st.Operations.All() {
		if !op.Phase.Final() && (op.Action == state.Create || op.Action == state.CreateVolume) {
			making[op.Subject()] = true
		}
	}
	there := recorded(st)
	called := calledNow(base, now, &spec.Index{})
	if called != base {
		there = recordedAfter(st, now)
	}
	return changeOf(called, proposed, there, func(a spec.Address) bool { return making[a] })
}

// marked says of each move whether it gives something an address that is still in use: such moves are made all at once,
// those of this revision that somebody wrote with it. Between elements of a list they only say that somebody agreed.
// What an earlier revision made of them is forgotten.
func marked(st state.State, base, proposed *spec.Spec) *spec.Spec {
	s := *proposed
	there := recorded(st)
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
	for _, r := range base.Removed { // of what is still there, the word that was given counts
		if r.Parked != "" && there(r.Parked) {
			s.Removed = append(s.Removed,
				spec.Removed{From: r.Parked, Destroy: r.Destroy, Source: r.Source, Parked: r.Parked})
		}
	}
	if len(proposed.Moved) == 0 {
		return &s
	}
	seen := map[[2]spec.Address]bool{}
	s.Moved = keep(proposed.Moved, func(m *spec.Moved) bool {
		pair := [2]spec.Address{m.From, m.To}
		first := !seen[pair]
		seen[pair] = true
		return first
	})
	(&exchange{base: base, next: &s, there: there, had: addressesOf(base), wanted: addressesOf(&s)}).mark(
		recordedAddresses(st))
	return &s
}

// recordedAfter is recorded as it will be once things have their new names.
func recordedAfter(st state.State, now func(spec.Address) spec.Address) func(spec.Address) bool {
	after := map[spec.Address]bool{}
	for _, a := range recordedAddresses(st) {
		after[now(a)] = true
	}
	return func(a spec.Address) bool { return after[a] }
}

func recordedAddresses(st state.State) []spec.Address {
	all := make([]spec.Address, 0, st.Instances.Len()+st.Shelved.Len()+st.Volumes.Len())
	for _, in := range st.Instances.All() {
		all = append(all, in.Address)
	}
	for _, s := range st.Shelved.All() {
		all = append(all, s.Instance.Address)
	}
	for _, v := range st.Volumes.All() {
		all = append(all, v.Address)
	}
	return all
}

// agreed reports whether blocks say all that becomes of a shuffle: a moved block for each thing that gets another
// address, and a removed one for each that loses its own to another. Without a moved block, the removed ones are enough
// when the others of a list only close up.
func (s *shuffle) agreed(next *spec.Spec) bool {
	for _, e := range s.gone {
		if !slices.ContainsFunc(next.Removed, func(r spec.Removed) bool {
			return r.From == e.address && r.Parked == ""
		}) {
			return false
		}
	}
	inside, others := true, true
	for _, step := range s.steps {
		said := slices.ContainsFunc(next.Moved, func(m spec.Moved) bool { return m.Now(step.from) == step.to })
		if step.from.Block() == s.list && step.to.Block() == s.list {
			inside = inside && said
		} else {
			others = others && said
		}
	}
	return others && (inside || len(s.gone) > 0 && s.closes)
}

// possible leaves out what would take an address from something that keeps it.
func possible(all []*shuffle, there func(spec.Address) bool) []*shuffle {
	for {
		leaves := map[spec.Address]bool{}
		for _, s := range all {
			for _, a := range s.leaving() {
				leaves[a] = true
			}
		}
		taken := func(s step) bool { return there(s.to) && !leaves[s.to] }
		before := len(all)
		if all = slices.DeleteFunc(all, func(s *shuffle) bool {
			return slices.ContainsFunc(s.steps, taken)
		}); len(all) == before {
			return all
		}
	}
}

// leaving are the addresses whose things get another one.
func (s *shuffle) leaving() []spec.Address {
	var all []spec.Address
	for _, one := range s.steps {
		all = append(all, one.from)
	}
	for i := range s.gone {
		all = append(all, s.gone[i].address)
	}
	return all
}

// busy names a thing of a shuffle at which somebody works right now: that work knows it by its old address.
func busy(st state.State, s *shuffle) spec.Address {
	leaves := s.leaving()
	for _, op := range st.Operations.All() {
		if op.Phase == state.Pending || op.Phase.Final() {
			continue
		}
		if slices.Contains(leaves, op.Instance) {
			return op.Instance
		}
		if op.Volume != nil && slices.Contains(leaves, op.Volume.Address) {
			return op.Volume.Address
		}
	}
	return ""
}

// markIn marks what becomes of a shuffle with this revision.
func (s *shuffle) markIn(next *spec.Spec, there func(spec.Address) bool) {
	next.Moved = slices.Clone(next.Moved)
	for _, step := range s.steps {
		i := slices.IndexFunc(next.Moved, func(m spec.Moved) bool { return m.From == step.from && m.To == step.to })
		if i < 0 {
			i, next.Moved = len(next.Moved),
				append(next.Moved, spec.Moved{From: step.from, To: step.to, Source: step.source})
		}
		next.Moved[i].Shift = spec.ShiftNow
	}
	next.Removed = slices.Clone(next.Removed)
	for _, e := range s.gone {
		if i := slices.IndexFunc(next.Removed, func(r spec.Removed) bool {
			return r.From == e.address && r.Parked == ""
		}); i >= 0 {
			next.Removed[i].Parked = parkedAt(e.address.Block(), e.name, next, there)
		}
	}
}

// parkedAt is the address of something whose own is another thing's now: its name as a key, which no list with count
// has.
func parkedAt(block spec.Address, name string, next *spec.Spec, there func(spec.Address) bool) spec.Address {
	wanted := addressesOf(&spec.Spec{Instances: next.Instances, Volumes: next.Volumes})
	a := block.Key(name)
	for n := 2; there(a) || wanted[a]; n++ {
		a = block.Key(fmt.Sprintf("%s-%d", name, n))
	}
	return a
}

// movesOf returns what the moves of a spec make of an address.
func movesOf(s *spec.Spec) func(spec.Address) spec.Address {
	names := namesAfter(s.Moved)
	to := map[spec.Address]spec.Address{}
	for _, m := range s.Moved {
		if m.Shift == spec.ShiftNow {
			to[m.From] = m.To
		}
	}
	for _, r := range s.Removed {
		if r.Parked != "" {
			to[r.From] = r.Parked
		}
	}
	return func(a spec.Address) spec.Address {
		a = names.now(a)
		if now, moves := to[a]; moves {
			return now
		}
		return a
	}
}

// baseOf returns the revision that a proposal replaces, with everything in it called as the proposal calls it.
func baseOf(base, next *state.Desired) *state.Desired {
	if len(next.Spec.Moved) == 0 && len(next.Spec.Removed) == 0 {
		return base
	}
	called := calledNow(base.Spec, movesOf(next.Spec), next.Index)
	if called == base.Spec {
		return base
	}
	return state.NewDesired(called)
}

// wholeShuffles has a choice of something that changes places mean all that does: one alone would be taken for another.
func wholeShuffles(st state.State, base, proposed *spec.Spec) func([]spec.Address) []spec.Address {
	ch := proposedChange(st, base, proposed)
	var all []spec.Address
	for _, m := range []*match{ch.machines, ch.volumes} {
		found, _ := m.shuffles()
		for _, s := range found {
			if s.list != "" {
				all = append(all, s.list)
			}
			for _, one := range s.steps {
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
