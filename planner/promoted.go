package planner

import (
	"slices"
	"strings"
)

// Names are handed on: db becomes db_old, and db_new db. By their addresses alone db would be what it was, and db_new
// gone.

// promoted finds out which blocks were given each other's names, where something would be lost if each were what it is
// called: from what is gone it goes on to the block that has its body now, to what that was, and so on, until there is
// one that is new.
func (m *match) promoted() {
	body := func(e *element) string { return bodyOf(e) }
	starts, _ := m.loose()
	edited := false
	for j, i := range m.was {
		if m.inPlace(j) && bodyOf(&m.old[i]) != bodyOf(&m.fresh[j]) {
			if edited = true; m.old[i].costsData(&m.fresh[j]) {
				starts = append(starts, i)
			}
		}
	}
	if !edited || len(starts) == 0 {
		return
	}
	was, is := alone(m.old, body), alone(m.fresh, body)
	for _, first := range starts {
		var old, fresh []int
		ends := false // at one that is new
		for i := first; was[body(&m.old[i])] == i && !slices.Contains(old, i); {
			j, there := is[body(&m.old[i])]
			if !there || j == none || m.was[j] == i || m.was[j] != none && !m.inPlace(j) {
				break
			}
			old, fresh = append(old, i), append(fresh, j)
			if ends = m.was[j] == none; ends {
				break
			}
			i = m.was[j]
		}
		switch {
		case ends && (len(old) > 1 || m.is[first] != none):
			m.handOn(old, fresh)
		case !ends && len(old) > 0 && m.is[first] == none:
			last := m.was[fresh[len(fresh)-1]]
			if !slices.Contains(old, last) && m.old[last].tells(&m.fresh[m.is[last]]) {
				m.doubts = append(m.doubts, doubt{old: append(old, last), fresh: fresh})
			}
		}
	}
}

// inPlace reports whether a block that doesn't count its elements is taken for what had its address, and nobody said
// so.
func (m *match) inPlace(j int) bool {
	i := m.was[j]
	if i == none || m.old[i].address != m.fresh[j].address || m.change.said[m.fresh[j].address] {
		return false
	}
	_, counted := numberOf(m.fresh[j].address)
	return !counted
}

// handOn gives each of the old ones the new address beside it.
func (m *match) handOn(old, fresh []int) {
	for _, j := range fresh {
		if i := m.was[j]; i != none {
			m.was[j], m.is[i] = none, none
		}
	}
	for n, i := range old {
		if j := m.is[i]; j != none {
			m.was[j], m.is[i] = none, none
		}
		m.take(fresh[n], i)
	}
}

// tells reports whether something in which two machines differ is what tells machines apart.
func (e *element) tells(other *element) bool {
	a, b := e.described(), other.described()
	return !slices.Equal(a.marks, b.marks)
}

// beside returns something that kept its name and is like something that is gone and something that is new, when names
// may have been handed on over it, or none: it was db, and is db_old or db_new, or stands now where the one that is
// gone stood.
func (m *match) beside(i, j int) int {
	gone, now := &m.old[i], &m.fresh[j]
	for k, x := range m.was {
		if k == j || x == none || m.old[x].address != m.fresh[k].address || m.change.said[m.fresh[k].address] {
			continue
		}
		one := &m.old[x]
		if key := keyPart(one.address); key != keyPart(gone.address) || key != keyPart(now.address) {
			continue
		}
		label := one.address.Label()
		over := (i < x) != (j < k) || partOf(label, gone.address.Label()) && partOf(label, now.address.Label())
		if over && bodyOf(one) == bodyOf(gone) {
			return x
		}
	}
	return none
}

// partOf reports whether a label is another one with something added: db and db_old.
func partOf(label, longer string) bool {
	rest, ok := strings.CutPrefix(longer, label)
	return ok && rest != "" && strings.ContainsAny(rest[:1], "_-")
}
