package identity

import "github.com/novaplan/novaplan/spec"

// match pairs the existing elements of one kind with those of the new spec. An instance is recognized by its name, IP
// addresses, user data and volumes. Its address counts only if nothing else distinguishes it.
type match struct {
	edit           *edit
	old, fresh     []element
	oldOf          []int // for each new element, the index of the old one, or none
	freshOf        []int // for each old element, the index of the new one, or none
	oldAt, freshAt map[spec.Address]int
	ambiguities    []ambiguity
}

// none is the index of a missing partner.
const none = -1

// ambiguity is a set of old and new elements that may correspond, with no evidence of which is which.
type ambiguity struct {
	old, fresh []int
	lookalikes []int        // old elements that kept their address but may be part of a rename chain
	module     spec.Address // the elements are the instances of one shortened module
	shortened  bool         // the elements are one shortened list; see areIndistinguishable
}

// newMatch returns a match in which nothing is paired yet.
func (ed *edit) newMatch(old, fresh []element) *match {
	m := &match{edit: ed, old: old, fresh: fresh, oldOf: make([]int, len(fresh)), freshOf: make([]int, len(old)),
		oldAt: make(map[spec.Address]int, len(old)), freshAt: make(map[spec.Address]int, len(fresh))}
	for i := range old {
		m.freshOf[i], m.oldAt[old[i].address] = none, i
	}
	for j := range fresh {
		m.oldOf[j], m.freshAt[fresh[j].address] = none, j
	}
	return m
}

// match pairs the elements of one kind. Both lists are empty if no identity can have changed.
func (ed *edit) match(old, fresh []element) *match {
	m := ed.newMatch(old, fresh)
	if len(old) == 0 || len(fresh) == 0 {
		return m
	}
	for j := range fresh { // Moved blocks take precedence over all other evidence.
		if i, exists := m.oldAt[fresh[j].address]; exists && ed.confirmed[fresh[j].address] {
			m.link(j, i)
		}
	}
	m.pairByName()
	if old[0].in != nil {
		m.pairModuleLists()
	} else {
		m.followOwners()
	}
	m.followModules()
	hasTraits := old[0].in != nil || old[0].volume != nil // A snapshot has only its owner.
	var edited map[spec.Address]bool
	if hasTraits {
		edited = m.pairLists()
	}
	for j := range fresh {
		if i, exists := m.oldAt[fresh[j].address]; exists && !edited[fresh[j].address.Block()] {
			m.link(j, i)
		}
	}
	if hasTraits {
		m.pairRenameChains()
	}
	m.pairRenamed(clues)
	return m
}

// link pairs the new element j with the old element i, unless one is paired already, the old one is removed, or they
// share the address in a module element that is another one now.
func (m *match) link(j, i int) {
	a := m.old[i].address
	if a == m.fresh[j].address && !m.edit.confirmed[a] && m.edit.isHandedOver(a) {
		return
	}
	if m.oldOf[j] == none && m.freshOf[i] == none && !m.edit.isRemoved(a) {
		m.oldOf[j], m.freshOf[i] = i, j
	}
}

// pairByName pairs the elements that moved to another block and kept their name.
func (m *match) pairByName() {
	name := func(e *element) string { return e.name }
	old := indexByTrait(m.old, name)
	for v, j := range indexByTrait(m.fresh, name) {
		i, exists := old[v]
		if !exists || i == none || j == none || m.old[i].address == m.fresh[j].address ||
			m.old[i].address.Block() == m.fresh[j].address.Block() {
			continue
		}
		if a, b := m.old[i].in, m.fresh[j].in; a == nil || outOfModule(a.Image) == outOfModule(b.Image) {
			m.link(j, i)
		}
	}
}

// oldAddress returns the address that an element had, or "" if it is new.
func (m *match) oldAddress(a spec.Address) spec.Address {
	j, known := m.freshAt[a]
	switch {
	case !known:
		return a
	case m.oldOf[j] == none:
		return ""
	}
	return m.old[m.oldOf[j]].address
}

// newAddress returns the address that an element gets, or "" if it is gone.
func (m *match) newAddress(a spec.Address) spec.Address {
	i, known := m.oldAt[a]
	switch {
	case !known:
		return a
	case m.freshOf[i] == none:
		return ""
	}
	return m.fresh[m.freshOf[i]].address
}
