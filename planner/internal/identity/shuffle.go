package identity

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/refs"
	"github.com/novaplan/novaplan/spec"
)

// rename is an element whose address changes.
type rename struct {
	from, to spec.Address
	name     string // the old name
	source   spec.Source
	equal    bool // the bodies are equal
}

// shuffle is a part of an edit in which elements take over each other's addresses. It is applied as a whole or not at
// all.
type shuffle struct {
	list       spec.Address // the list that was edited before its end; "" if blocks swapped names
	source     spec.Source
	renames    []rename  // in order of the new addresses
	condensed  []rename  // the same renames, with whole blocks merged into one
	displaced  []element // removed elements whose address another element takes
	ended      []element // removed elements whose address is gone too
	fresh      []element // new elements at an address that another element had
	keepsOrder bool      // the remaining elements of the list are in their old order
}

// shuffles returns the shuffles of an edit, and the renames that affect no other element.
func (m *match) shuffles() (found []*shuffle, renamed []rename) {
	lists := m.shiftedLists()
	of := func(source spec.Source, at ...spec.Address) *shuffle {
		list := spec.Address("")
		if i := slices.IndexFunc(at, func(a spec.Address) bool { return lists[a.Block()] }); i >= 0 {
			list = at[i].Block()
		}
		i := slices.IndexFunc(found, func(s *shuffle) bool { return s.list == list })
		if i < 0 {
			i, found = len(found), append(found, &shuffle{list: list, keepsOrder: true, source: source})
		}
		return found[i]
	}
	last := map[spec.Address]int{}
	for j, i := range m.oldOf {
		now := &m.fresh[j]
		to := now.address
		old, taken := m.oldAt[to]
		if i == none {
			if taken && m.isDisplaced(old) {
				s := of(now.source, to)
				s.fresh = append(s.fresh, *now)
			}
			continue
		}
		from := m.old[i].address
		inside := len(lists) > 0 && lists[to.Block()] && from.Block() == to.Block()
		if inside {
			s := of(now.source, to)
			s.keepsOrder = s.keepsOrder && i >= last[to.Block()]
			last[to.Block()] = i
		}
		if from == to {
			continue
		}
		one := rename{from, to, m.old[i].name, now.source, bodyOf(&m.old[i]) == bodyOf(now)}
		if _, stays := m.freshAt[from]; taken || stays || inside || m.repeatsMove(i, j) {
			s := of(now.source, to, from)
			s.renames = append(s.renames, one)
		} else {
			renamed = append(renamed, one)
		}
	}
	for i := range m.old {
		old := &m.old[i]
		if j, stays := m.freshAt[old.address]; m.isDisplaced(i) {
			s := of(m.fresh[j].source, old.address)
			s.displaced = append(s.displaced, *old)
		} else if !stays && m.freshOf[i] == none && !m.isAmbiguous(old.address) && lists[old.address.Block()] {
			s := of(old.source, old.address)
			s.ended = append(s.ended, *old)
		}
	}
	for _, s := range found {
		s.condensed = m.condense(s.renames)
	}
	return found, renamed
}

// repeatsMove reports whether the old element i makes the same move to j as an earlier holder of its address. The block
// for that is marked as done, so only a shuffle can bring it into effect again. Mere likeness is not enough for that,
// because the block may just have been left in the files.
func (m *match) repeatsMove(i, j int) bool {
	old, now := &m.old[i], &m.fresh[j]
	identified := old.name == now.name || old.owner != "" && old.owner == now.owner ||
		m.edit.modules.follow(old.address) == now.address
	return identified && slices.ContainsFunc(m.edit.next.Moved, func(b spec.Moved) bool {
		return b.Shift == spec.ShiftDone && b.Now(old.address) == now.address
	})
}

// subject returns the address that messages name: the list, or else the first element affected.
func (s *shuffle) subject() spec.Address {
	switch {
	case s.list != "":
		return s.list
	case len(s.renames) > 0:
		return s.renames[0].from
	}
	return s.displaced[0].address
}

// shiftedLists returns the numbered lists in which an element now has another's index.
func (m *match) shiftedLists() map[spec.Address]bool {
	lists := map[spec.Address]bool{}
	for i := range m.old {
		a := m.old[i].address
		now := m.freshOf[i]
		if now != none && m.fresh[now].address == a {
			continue
		}
		if _, numbered := refs.Number(a); !numbered {
			continue
		}
		if m.isDisplaced(i) ||
			now != none && inSameNumberedList(&m.old[i], &m.fresh[now]) {
			lists[a.Block()] = true
		}
	}
	return lists
}

// isDisplaced reports whether an old element is gone and another one has its address.
func (m *match) isDisplaced(i int) bool {
	old := &m.old[i]
	j, exists := m.freshAt[old.address]
	if !exists || m.freshOf[i] != none || m.isAmbiguous(old.address) {
		return false
	}
	return m.oldOf[j] != none || !m.edit.isRemoved(old.address) || old.name != m.fresh[j].name ||
		m.edit.isHandedOver(old.address)
}

// isAmbiguous reports whether the old or new holder of an address is part of an ambiguity.
func (m *match) isAmbiguous(a spec.Address) bool {
	return slices.ContainsFunc(m.ambiguities, func(d ambiguity) bool {
		return slices.ContainsFunc(d.old, func(i int) bool { return m.old[i].address == a }) ||
			slices.ContainsFunc(d.fresh, func(j int) bool { return m.fresh[j].address == a })
	})
}

// condense replaces the renames of all elements of a block by one rename of the block.
func (m *match) condense(renames []rename) []rename {
	moves := map[spec.Address]spec.Address{}
	for _, s := range renames {
		moves[s.from] = s.to
	}
	known := map[spec.Moved]bool{} // Each test reads all elements, and those of one block share its answer.
	suffices := func(whole spec.Moved) bool {
		if _, ok := known[whole]; !ok {
			known[whole] = m.blockMoveSuffices(whole, moves) && m.isOnlyMove(whole)
		}
		return known[whole]
	}
	var few []rename
	covered := map[spec.Address]bool{}
	for _, s := range renames {
		whole := spec.Moved{From: s.from.Block(), To: s.to.Block()}
		if whole.From != whole.To && whole.Now(s.from) == s.to && suffices(whole) {
			if covered[whole.From] {
				continue
			}
			covered[whole.From] = true
			s.from, s.to = whole.From, whole.To
		}
		few = append(few, s)
	}
	return few
}

// blockMoveSuffices reports whether moving a whole block brings each of its elements to the right address. Removed
// elements move along.
func (m *match) blockMoveSuffices(whole spec.Moved, moves map[spec.Address]spec.Address) bool {
	return !slices.ContainsFunc(m.old, func(e element) bool {
		to := whole.Now(e.address)
		if to == e.address {
			return false
		}
		_, taken := m.freshAt[to]
		_, stays := m.freshAt[e.address]
		return moves[e.address] != to && (moves[e.address] != "" || taken || stays)
	})
}

// isOnlyMove reports whether the target has no elements from elsewhere, and no earlier moved block names it. The
// language refuses two moves of whole blocks to one.
func (m *match) isOnlyMove(whole spec.Moved) bool {
	for j, i := range m.oldOf {
		if i != none && m.fresh[j].address.Block() == whole.To && m.old[i].address.Block() != whole.From {
			return false
		}
	}
	return !slices.ContainsFunc(m.edit.next.Moved, func(other spec.Moved) bool {
		return (other.To == whole.To) != (other.From == whole.From)
	})
}

// isConfirmed reports whether the spec spells out a shuffle, with a moved block for each rename and a removed block for
// each displaced element. The removed blocks suffice if the rest of a list only closes up.
func (s *shuffle) isConfirmed(next *spec.Spec) bool {
	for _, e := range s.displaced {
		if !slices.ContainsFunc(next.Removed, func(r spec.Removed) bool {
			return r.From == e.address && r.Parked == ""
		}) {
			return false
		}
	}
	inside, others := true, true
	for _, one := range s.renames {
		written := slices.ContainsFunc(next.Moved, func(m spec.Moved) bool { return m.Now(one.from) == one.to })
		if one.from.Block() == s.list && one.to.Block() == s.list {
			inside = inside && written
		} else {
			others = others && written
		}
	}
	return others && (inside || len(s.displaced) > 0 && s.keepsOrder)
}

// vacatedAddresses returns the addresses that the shuffle takes from their current holders.
func (s *shuffle) vacatedAddresses() []spec.Address {
	var all []spec.Address
	for _, one := range s.renames {
		all = append(all, one.from)
	}
	for i := range s.displaced {
		all = append(all, s.displaced[i].address)
	}
	return all
}

// findBusy returns an element of a shuffle with an operation in progress, which knows it by its old address, or "".
func findBusy(st state.State, s *shuffle) spec.Address {
	leaves := s.vacatedAddresses()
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
