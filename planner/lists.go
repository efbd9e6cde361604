package planner

import (
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// step is a thing whose address changes.
type step struct {
	from, to spec.Address
	name     string // that it had
	source   spec.Source
	equal    bool // nothing but names is different
}

// shuffle is a part of a change by which things take each other's addresses: it is made as a whole, or not at all.
type shuffle struct {
	list   spec.Address // that was edited before its end; "": blocks were given each other's names
	source spec.Source
	steps  []step    // in order of the new addresses
	few    []step    // that say the same
	gone   []element // that are nowhere now, though their addresses are: other things have them
	ended  []element // that are nowhere now, and their addresses neither
	fresh  []element // that are new at an address which another thing had
	closes bool      // what stayed in the list is in the order that it had
}

// shuffles returns what a change would have take each other's places, and the steps that touch nobody else.
func (m *match) shuffles() (found []*shuffle, renamed []step) {
	lists := m.shifted()
	of := func(source spec.Source, at ...spec.Address) *shuffle {
		list := spec.Address("")
		if i := slices.IndexFunc(at, func(a spec.Address) bool { return lists[a.Block()] }); i >= 0 {
			list = at[i].Block()
		}
		i := slices.IndexFunc(found, func(s *shuffle) bool { return s.list == list })
		if i < 0 {
			i, found = len(found), append(found, &shuffle{list: list, closes: true, source: source})
		}
		return found[i]
	}
	last := map[spec.Address]int{}
	for j, i := range m.was {
		now := &m.fresh[j]
		to := now.address
		old, taken := m.at[to]
		if i == none {
			if taken && m.displaced(old) {
				s := of(now.source, to)
				s.fresh = append(s.fresh, *now)
			}
			continue
		}
		from := m.old[i].address
		inside := lists[to.Block()] && from.Block() == to.Block()
		if inside {
			s := of(now.source, to)
			s.closes = s.closes && i >= last[to.Block()]
			last[to.Block()] = i
		}
		if from == to {
			continue
		}
		one := step{from, to, m.old[i].name, now.source, bodyOf(&m.old[i]) == bodyOf(now)}
		if _, stays := m.now[from]; taken || stays || inside {
			s := of(now.source, to, from)
			s.steps = append(s.steps, one)
		} else {
			renamed = append(renamed, one)
		}
	}
	for i := range m.old {
		old := &m.old[i]
		if j, stays := m.now[old.address]; m.displaced(i) {
			s := of(m.fresh[j].source, old.address)
			s.gone = append(s.gone, *old)
		} else if !stays && m.is[i] == none && !m.unsure(old.address) && lists[old.address.Block()] {
			s := of(old.source, old.address)
			s.ended = append(s.ended, *old)
		}
	}
	for _, s := range found {
		s.few = m.fewest(s.steps)
	}
	return found, renamed
}

// at is what is edited: the list, or the first thing that gets another address.
func (s *shuffle) at() spec.Address {
	switch {
	case s.list != "":
		return s.list
	case len(s.steps) > 0:
		return s.steps[0].from
	}
	return s.gone[0].address
}

// shifted returns the lists that only count their elements and in which one has another's place now.
func (m *match) shifted() map[spec.Address]bool {
	lists := map[spec.Address]bool{}
	for i := range m.old {
		a := m.old[i].address
		if _, numbered := numberOf(a); !numbered {
			continue
		}
		now := m.is[i]
		if m.displaced(i) || now != none && m.fresh[now].address != a && sameList(&m.old[i], &m.fresh[now]) {
			lists[a.Block()] = true
		}
	}
	return lists
}

// displaced reports whether something is nowhere now, and its address is another thing's.
func (m *match) displaced(i int) bool {
	old := &m.old[i]
	j, there := m.now[old.address]
	if !there || m.is[i] != none || m.unsure(old.address) {
		return false
	}
	return m.was[j] != none || !m.change.sent(old.address) || old.name != m.fresh[j].name
}

// unsure reports whether nobody can tell what has an address, or had it.
func (m *match) unsure(a spec.Address) bool {
	return slices.ContainsFunc(m.doubts, func(d doubt) bool {
		return slices.ContainsFunc(d.old, func(i int) bool { return m.old[i].address == a }) ||
			slices.ContainsFunc(d.fresh, func(j int) bool { return m.fresh[j].address == a })
	})
}

// fewest returns as few steps as say the same: the whole block's where all of it is called something else.
func (m *match) fewest(steps []step) []step {
	moves := map[spec.Address]spec.Address{}
	for _, s := range steps {
		moves[s.from] = s.to
	}
	var few []step
	said := map[spec.Address]bool{}
	for _, s := range steps {
		whole := spec.Moved{From: s.from.Block(), To: s.to.Block()}
		if whole.From != whole.To && whole.Now(s.from) == s.to && m.rightFor(whole, moves) {
			if said[whole.From] {
				continue
			}
			said[whole.From] = true
			s.from, s.to = whole.From, whole.To
		}
		few = append(few, s)
	}
	return few
}

// rightFor reports whether the move of a whole block takes each thing in it to where it is wanted. What is gone goes
// with the others.
func (m *match) rightFor(whole spec.Moved, moves map[spec.Address]spec.Address) bool {
	return !slices.ContainsFunc(m.old, func(e element) bool {
		to := whole.Now(e.address)
		if to == e.address {
			return false
		}
		_, taken := m.now[to]
		return moves[e.address] != to && (moves[e.address] != "" || taken)
	})
}
