package identity

import (
	"slices"
	"strings"

	"github.com/novaplan/novaplan/planner/internal/refs"
	"github.com/novaplan/novaplan/spec"
)

// trait extracts a value that may distinguish elements. The value "" is no evidence.
type trait func(*element) string

// pairing works out which element of the old list each element of the new list is.
type pairing struct {
	old, fresh    []element
	oldOf         []int  // for each new element, the index of the old one, or none
	taken         []bool // whether each old element is paired
	oldAt         map[spec.Address]int
	losesData     bool // data would be lost if every element kept its address, so mere likeness counts too
	followsOwners bool // the elements are volumes that moved with their instances
	namesIdentify bool // the names are more than a numbering
}

// pair returns, for each new element, the index of the old one or none. An element that was edited in place keeps its
// address.
func (p *pairing) pair() []int {
	old, fresh := p.old, p.fresh
	p.oldOf, p.taken, p.oldAt = make([]int, len(fresh)), make([]bool, len(old)), make(map[spec.Address]int, len(old))
	for i := range p.oldOf {
		p.oldOf[i] = none
	}
	for i := range old {
		p.oldAt[old[i].address] = i
	}
	traits := p.identifyingTraits()
	whole := func(e *element) string {
		parts := []string{e.shape}
		for _, m := range traits {
			parts = append(parts, m(e))
		}
		return strings.Join(parts, "\x00")
	}
	if len(traits) > 0 || p.losesData {
		if allAlike(old, fresh, whole) {
			p.pairByAddress()
		}
		p.pairCommonEnds(whole)
		for _, m := range traits {
			p.pairUnique(m)
		}
		p.pairEqual(whole)
	}
	p.pairRestInPlace()
	return p.oldOf
}

// pairRestInPlace pairs the remaining elements by address. The exception is a list of names that was also shortened or
// shifted, where another name means another instance.
func (p *pairing) pairRestInPlace() {
	shifted := false
	stays := make(map[spec.Address]bool, len(p.fresh))
	for j, i := range p.oldOf {
		stays[p.fresh[j].address] = true
		shifted = shifted || i != none && p.old[i].address != p.fresh[j].address
	}
	for i := range p.old {
		shifted = shifted || !p.taken[i] && !stays[p.old[i].address]
	}
	for j := range p.fresh {
		i, exists := p.oldAt[p.fresh[j].address]
		if !exists || p.taken[i] {
			continue
		}
		_, numbered := refs.Number(p.old[i].address)
		if !(p.namesIdentify && numbered && shifted && p.old[i].name != p.fresh[j].name) &&
			!(p.followsOwners && p.old[i].owner != p.fresh[j].owner) {
			p.link(j, i)
		}
	}
}

// allAlike reports whether no element can be distinguished from any other.
func allAlike(old, fresh []element, whole trait) bool {
	other := func(e element) bool { return whole(&e) != whole(&old[0]) }
	return len(old) > 0 && !slices.ContainsFunc(old, other) && !slices.ContainsFunc(fresh, other)
}

// pairByAddress pairs all elements whose address is in both lists.
func (p *pairing) pairByAddress() {
	for j := range p.fresh {
		if i, exists := p.oldAt[p.fresh[j].address]; exists {
			p.link(j, i)
		}
	}
}

func (p *pairing) link(j, i int) {
	if p.oldOf[j] == none && !p.taken[i] {
		p.oldOf[j], p.taken[i] = i, true
	}
}

// pairCommonEnds pairs the common prefix and suffix of the lists. The edit lies between them.
func (p *pairing) pairCommonEnds(whole trait) {
	i := 0
	for i < min(len(p.old), len(p.fresh)) && p.old[i].address == p.fresh[i].address &&
		whole(&p.old[i]) == whole(&p.fresh[i]) {
		p.link(i, i)
		i++
	}
	a, b := len(p.old)-1, len(p.fresh)-1
	for a >= i && b >= i && whole(&p.old[a]) == whole(&p.fresh[b]) {
		p.link(b, a)
		a, b = a-1, b-1
	}
}

// pairUnique pairs the elements whose value of a trait is unique in both lists.
func (p *pairing) pairUnique(m trait) {
	old, fresh := indexByTrait(p.old, m), indexByTrait(p.fresh, m)
	for v, j := range fresh {
		if i, exists := old[v]; exists && i != none && j != none {
			p.link(j, i)
		}
	}
}

// indexByTrait maps each value of a trait to the element that has it, or to none if several do.
func indexByTrait(list []element, m trait) map[string]int {
	by := make(map[string]int, len(list))
	for i := range list {
		v := m(&list[i])
		if v == "" {
			continue
		}
		if _, twice := by[v]; twice {
			by[v] = none
		} else {
			by[v] = i
		}
	}
	return by
}

// pairEqual pairs the remaining elements that are equal in every respect, in order, since they are interchangeable.
func (p *pairing) pairEqual(whole trait) {
	left := map[string][]int{}
	for i := range p.old {
		if !p.taken[i] {
			left[whole(&p.old[i])] = append(left[whole(&p.old[i])], i)
		}
	}
	for j := range p.fresh {
		if same := left[whole(&p.fresh[j])]; p.oldOf[j] == none && len(same) > 0 {
			left[whole(&p.fresh[j])] = same[1:]
			p.link(j, same[0])
		}
	}
}

// identifyingTraits returns the traits that distinguish the elements of this list, the strongest first. The name does
// unless it only numbers the element. Any other trait does if one of its values moved to another address.
func (p *pairing) identifyingTraits() []trait {
	var traits []trait
	name := func(e *element) string { return e.name }
	if offset, numbered := p.numberingOffset(); numbered {
		name = func(e *element) string { return nameWithoutNumber(e, offset) }
		traits = p.appendIfMoved(traits, name)
	} else {
		traits, p.namesIdentify = append(traits, name), true
		if !slices.ContainsFunc(p.fresh, namedIn(p.old)) { // All names may have got another DNS domain.
			traits = p.appendIfMoved(traits, func(e *element) string {
				host, _, _ := strings.Cut(e.name, ".")
				return host
			})
		}
	}
	if p.followsOwners {
		traits = append(traits, func(e *element) string { return e.owner })
	}
	if len(p.old) == 0 {
		return traits
	}
	for n := range p.old[0].traits {
		traits = p.appendIfMoved(traits, func(e *element) string { return e.traits[n] })
	}
	if p.losesData {
		for n := range p.old[0].weakTraits {
			traits = p.appendIfMoved(traits, func(e *element) string { return e.weakTraits[n] })
		}
	}
	return traits
}

func (p *pairing) appendIfMoved(traits []trait, m trait) []trait {
	if p.hasMoved(m) {
		return append(traits, m)
	}
	return traits
}

func (p *pairing) hasMoved(m trait) bool {
	old := indexByTrait(p.old, m)
	for v, j := range indexByTrait(p.fresh, m) {
		if i, exists := old[v]; exists && i != none && j != none && p.old[i].address != p.fresh[j].address {
			return true
		}
	}
	return false
}
