package identity

import (
	"slices"
	"strings"

	"github.com/novaplan/novaplan/planner/internal/refs"
)

// pairRenameChains detects blocks that took over each other's names: db becomes db_old, and db_new becomes db. By
// address alone, db would be edited and db_new destroyed. Starting at an element that would lose data, it follows equal
// bodies from block to block until it reaches a new one.
func (m *match) pairRenameChains() {
	body := func(e *element) string { return bodyOf(e) }
	starts, _ := m.unpaired()
	edited := false
	for j, i := range m.oldOf {
		if m.isPairedByAddressOnly(j) && !sameBody(&m.old[i], &m.fresh[j]) {
			if edited = true; m.old[i].losesDataAs(&m.fresh[j]) {
				starts = append(starts, i)
			}
		}
	}
	if !edited || len(starts) == 0 {
		return
	}
	was, is := indexByTrait(m.old, body), indexByTrait(m.fresh, body)
	for _, first := range starts {
		var old, fresh []int
		ends := false // whether the chain ends at a new element
		for i := first; was[body(&m.old[i])] == i && !slices.Contains(old, i); {
			j, exists := is[body(&m.old[i])]
			if !exists || j == none || m.oldOf[j] == i || m.oldOf[j] != none && !m.isPairedByAddressOnly(j) {
				break
			}
			old, fresh = append(old, i), append(fresh, j)
			if ends = m.oldOf[j] == none; ends {
				break
			}
			i = m.oldOf[j]
		}
		switch {
		case ends && (len(old) > 1 || m.freshOf[first] != none):
			m.relink(old, fresh)
		case !ends && len(old) > 0 && m.freshOf[first] == none:
			last := m.oldOf[fresh[len(fresh)-1]]
			if !slices.Contains(old, last) && m.old[last].differsInTraits(&m.fresh[m.freshOf[last]]) {
				m.ambiguities = append(m.ambiguities, ambiguity{old: append(old, last), fresh: fresh})
			}
		}
	}
}

// isPairedByAddressOnly reports whether an element outside a numbered list is paired with the previous holder of its
// address, without a moved block that confirms it.
func (m *match) isPairedByAddressOnly(j int) bool {
	i := m.oldOf[j]
	if i == none || m.old[i].address != m.fresh[j].address || m.edit.confirmed[m.fresh[j].address] {
		return false
	}
	_, counted := refs.Number(m.fresh[j].address)
	return !counted
}

// relink pairs each old element with the new one at the same index, replacing their earlier pairs.
func (m *match) relink(old, fresh []int) {
	for _, j := range fresh {
		if i := m.oldOf[j]; i != none {
			m.oldOf[j], m.freshOf[i] = none, none
		}
	}
	for n, i := range old {
		if j := m.freshOf[i]; j != none {
			m.oldOf[j], m.freshOf[i] = none, none
		}
		m.link(fresh[n], i)
	}
}

// findLookalike returns an element that kept its address but may be the middle of a rename chain from i to j, or none.
// It has the same body, and either its label is the stem of both others (db, db_old, db_new) or its position relative
// to them changed.
func (m *match) findLookalike(i, j int) int {
	gone, now := &m.old[i], &m.fresh[j]
	for k, x := range m.oldOf {
		if k == j || x == none || m.old[x].address != m.fresh[k].address || m.edit.confirmed[m.fresh[k].address] {
			continue
		}
		one := &m.old[x]
		if key := refs.Key(one.address); key != refs.Key(gone.address) || key != refs.Key(now.address) {
			continue
		}
		label := one.address.Label()
		over := (i < x) != (j < k) || isStemOf(label, gone.address.Label()) && isStemOf(label, now.address.Label())
		if over && bodyOf(one) == bodyOf(gone) {
			return x
		}
	}
	return none
}

// isStemOf reports whether longer is label plus a suffix, as with db and db_old.
func isStemOf(label, longer string) bool {
	rest, ok := strings.CutPrefix(longer, label)
	return ok && rest != "" && strings.ContainsAny(rest[:1], "_-")
}
