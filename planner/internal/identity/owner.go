package identity

import (
	"slices"

	"github.com/novaplan/novaplan/planner/internal/refs"
	"github.com/novaplan/novaplan/spec"
)

// belongings names the volumes or snapshots that one instance has of one block, in whichever element of a module.
type belongings struct {
	owner string
	block spec.Address // without any key
}

// followOwners pairs the volumes or snapshots that an instance has under other keys than before. That happens when it
// has moved itself, or when a list with a volume for each instance has got another length. Otherwise the user is
// handing volumes round, which loses nothing.
func (m *match) followOwners() {
	left := map[belongings][]int{}
	for i := range m.old {
		e := &m.old[i]
		if j, stays := m.freshAt[e.address]; e.owner != "" && m.freshOf[i] == none &&
			(!stays || m.fresh[j].owner != e.owner) {
			key := belongings{e.owner, e.address.Keyless()}
			left[key] = append(left[key], i)
		}
	}
	if len(left) == 0 {
		return
	}
	shifted := m.shiftedBelongings()
	for j := range m.fresh {
		e := &m.fresh[j]
		if i, existed := m.oldAt[e.address]; m.oldOf[j] != none || existed && m.old[i].owner == e.owner {
			continue
		}
		key := belongings{e.owner, e.address.Keyless()}
		if had := left[key]; len(had) > 0 && (shifted[key.block] || m.edit.hasMoved(spec.Address(e.owner))) {
			m.link(j, had[0])
			left[key] = had[1:]
		}
	}
}

// shiftedBelongings returns the numbered blocks that have gained or lost an element, and in which an element passes
// from one instance to another.
func (m *match) shiftedBelongings() map[spec.Address]bool {
	resized, shifted := map[spec.Address]bool{}, map[spec.Address]bool{}
	for _, e := range slices.Concat(m.old, m.fresh) {
		_, was := m.oldAt[e.address]
		if _, is := m.freshAt[e.address]; was != is && isNumbered(e.address) {
			resized[e.address.Keyless()] = true
		}
	}
	for j := 0; j < len(m.fresh) && len(resized) > 0; j++ {
		e := &m.fresh[j]
		if i, was := m.oldAt[e.address]; was && e.owner != "" && m.old[i].owner != "" && m.old[i].owner != e.owner {
			shifted[e.address.Keyless()] = resized[e.address.Keyless()]
		}
	}
	return shifted
}

// hasMoved reports whether an instance of the base spec gets another address with this edit.
func (ed *edit) hasMoved(a spec.Address) bool {
	return ed.confirmed[a] || ed.instances.newAddress(a) != a
}

// isNumbered reports whether a block, or a module around it, is an element of a list that is addressed by number.
func isNumbered(a spec.Address) bool {
	for ; a != ""; a = a.Module() {
		if _, numbered := refs.Number(a); numbered {
			return true
		}
	}
	return false
}
