package identity

import (
	"slices"
	"strings"

	"github.com/novaplan/novaplan/planner/internal/refs"
	"github.com/novaplan/novaplan/spec"
)

// A module with count is a list too, whose elements have several blocks each. Its instances tell which element is
// which, and everything else in an element goes along with them.

// moduleMoves maps the elements of modules that have another key now to their new addresses. An element whose
// instances disagree maps to "".
type moduleMoves map[spec.Address]spec.Address

// note records where an instance shows its module to be now.
func (moves moduleMoves) note(from, to spec.Address) {
	if other, known := moves[from]; known && other != to {
		to = ""
	}
	moves[from] = to
}

// noteInstance records the move of the outermost module whose key is all that changes in an instance's address.
func (moves moduleMoves) noteInstance(from, to spec.Address) {
	for _, was := range slices.Backward(slices.Collect(from.Modules())) {
		is, ok := strings.CutSuffix(string(to), string(from[len(was):]))
		if now := spec.Address(is); ok && was != was.Block() && now != was && now.Keyless() == was.Keyless() {
			moves.note(was, now)
			return
		}
	}
}

// follow returns the address that a block gets with the innermost moved module around it.
func (moves moduleMoves) follow(a spec.Address) spec.Address {
	for module := range a.Modules() {
		if to := moves[module]; to != "" && to != module {
			return to + a[len(module):]
		}
	}
	return a
}

// targets returns the addresses of the module elements that another one takes over.
func (moves moduleMoves) targets() refs.Selection {
	taken := refs.Selection{}
	for from, to := range moves {
		if to != "" && to != from {
			taken[to] = true
		}
	}
	return taken
}

// isHandedOver reports whether an address lies in a module element that is another one now.
func (ed *edit) isHandedOver(a spec.Address) bool {
	return len(ed.takenModules) > 0 && (ed.modules.follow(a) != a || ed.takenModules.HasAny([]spec.Address{a}))
}

// moduleList is the instances that one block has in the elements of a module with count.
type moduleList struct {
	block      spec.Address // of the module
	rest       spec.Address // the suffix of the addresses after the element
	old, fresh []int
}

// moduleLists returns the lists that the elements belong to, one for each numbered module around them.
func (m *match) moduleLists() []*moduleList {
	by := map[[2]spec.Address]*moduleList{}
	var all []*moduleList
	each := func(a spec.Address, add func(*moduleList)) {
		for module := a.Module(); module != ""; module = module.Module() {
			if _, numbered := refs.Number(module); !numbered {
				continue
			}
			key := [2]spec.Address{module.Block(), a[len(module):]}
			if by[key] == nil {
				by[key] = &moduleList{block: key[0], rest: key[1]}
				all = append(all, by[key])
			}
			add(by[key])
		}
	}
	for i := range m.old {
		if a := m.old[i].address; !m.edit.confirmed[a] && !m.edit.isRemoved(a) {
			each(a, func(l *moduleList) { l.old = append(l.old, i) })
		}
	}
	for j := range m.fresh {
		if a := m.fresh[j].address; !m.edit.confirmed[a] {
			each(a, func(l *moduleList) { l.fresh = append(l.fresh, j) })
		}
	}
	return all
}

// asListElements returns instances under the addresses of their module's elements, with their traits.
func (l *moduleList) asListElements(all []element, which []int) []element {
	list := make([]element, len(which))
	for n, i := range which {
		e := all[i].withTraits()
		module := e.address[:len(e.address)-len(l.rest)]
		if e.name == refs.DefaultName(e.address) {
			e.name = refs.DefaultName(module)
		}
		e.address = module
		list[n] = e
	}
	return list
}

// pairModuleLists pairs the instances that their traits show to be in another element of their module now, and notes
// which element became which.
func (m *match) pairModuleLists() {
	for _, l := range m.moduleLists() {
		if len(l.old) == 0 || len(l.fresh) == 0 || slices.EqualFunc(l.old, l.fresh, m.isUnedited) {
			continue
		}
		old, fresh := l.asListElements(m.old, l.old), l.asListElements(m.fresh, l.fresh)
		shortened := len(fresh) < len(old)
		if shortened && areIndistinguishable(old, fresh) {
			m.ambiguities = append(m.ambiguities, ambiguity{old: l.old, fresh: l.fresh, module: l.block})
			continue
		}
		p := &pairing{old: old, fresh: fresh, losesData: shortened}
		if len(p.identifyingTraits()) == 0 {
			continue
		}
		for j, i := range p.pair() {
			if i == none {
				continue
			}
			if m.edit.modules.note(old[i].address, fresh[j].address); old[i].address != fresh[j].address {
				m.link(l.fresh[j], l.old[i])
			}
		}
	}
	for j, i := range m.oldOf {
		if i != none && m.old[i].address != m.fresh[j].address {
			m.edit.modules.noteInstance(m.old[i].address, m.fresh[j].address)
		}
	}
	m.edit.takenModules = m.edit.modules.targets()
}

func (m *match) isUnedited(i, j int) bool {
	return m.old[i].address == m.fresh[j].address && m.old[i].same(&m.fresh[j])
}

// followModules pairs the elements of moved modules with their counterparts.
func (m *match) followModules() {
	for i := 0; i < len(m.old) && len(m.edit.takenModules) > 0; i++ {
		to := m.edit.modules.follow(m.old[i].address)
		if j, wanted := m.freshAt[to]; wanted && to != m.old[i].address {
			m.link(j, i)
		}
	}
}
