package planner

import (
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// match says which of the things that there are each one of a spec is. A machine is itself by its name, its addresses,
// its user data and its volumes, wherever its block stands now; an address only counts where nothing else tells.
type match struct {
	change     *change
	old, fresh []element
	was        []int // by new one: the old one that it is, or none
	is         []int // by old one: the new one that it is, or none
	at, now    map[spec.Address]int
	doubts     []doubt
}

// doubt is about things that may be each other, and nothing tells which is which.
type doubt struct {
	old, fresh []int
	beside     []int // old ones that kept their names, and may have handed them on all the same
	shortened  bool  // they are one list, see blind
}

// matched compares the things of one kind. Without old and new ones nothing was edited that could be another thing than
// before.
func (ch *change) matched(old, fresh []element) *match {
	m := &match{change: ch, old: old, fresh: fresh, was: make([]int, len(fresh)), is: make([]int, len(old)),
		at: make(map[spec.Address]int, len(old)), now: make(map[spec.Address]int, len(fresh))}
	for i := range old {
		m.is[i], m.at[old[i].address] = none, i
	}
	for j := range fresh {
		m.was[j], m.now[fresh[j].address] = none, j
	}
	if len(old) == 0 || len(fresh) == 0 {
		return m
	}
	for j := range fresh { // somebody said what has this address now
		if i, there := m.at[fresh[j].address]; there && ch.said[fresh[j].address] {
			m.take(j, i)
		}
	}
	m.byName()
	edited := m.lists()
	for j := range fresh {
		if i, there := m.at[fresh[j].address]; there && !edited[fresh[j].address.Block()] {
			m.take(j, i)
		}
	}
	m.promoted()
	m.renamed()
	return m
}

func (m *match) take(j, i int) {
	if m.was[j] == none && m.is[i] == none && !m.change.sent(m.old[i].address) {
		m.was[j], m.is[i] = i, j
	}
}

// byName finds what went from one block to another and kept its name.
func (m *match) byName() {
	name := func(e *element) string { return e.name }
	old := alone(m.old, name)
	for v, j := range alone(m.fresh, name) {
		i, there := old[v]
		if !there || i == none || j == none || m.old[i].address.Block() == m.fresh[j].address.Block() {
			continue
		}
		if a, b := m.old[i].in, m.fresh[j].in; a == nil || a.Image == b.Image {
			m.take(j, i)
		}
	}
}

// lists finds out which element is which in lists that were edited in more than their length, and returns these.
func (m *match) lists() map[spec.Address]bool {
	by := map[spec.Address]*suspect{}
	var all []*suspect
	of := func(a spec.Address) *suspect {
		block := a.Block()
		if block == a {
			return nil
		}
		if by[block] == nil {
			by[block] = &suspect{match: m}
			all = append(all, by[block])
		}
		return by[block]
	}
	for j := range m.fresh {
		if l := of(m.fresh[j].address); l != nil {
			l.fresh = append(l.fresh, j)
		}
	}
	for i := range m.old {
		if l := of(m.old[i].address); l != nil {
			l.old = append(l.old, i)
		}
	}
	edited := map[spec.Address]bool{}
	for _, l := range all {
		if len(l.old) > 0 && len(l.fresh) > 0 && l.edited() {
			edited[m.old[l.old[0]].address.Block()] = true
			l.pair()
		}
	}
	return edited
}

// suspect is a list of which it isn't clear that each element is where it was.
type suspect struct {
	*match
	old, fresh []int
	shrunk     bool // one of its addresses is gone
	handed     bool // its volumes went with their machines
}

// edited is a quick look at whether an element may be another one than before.
func (l *suspect) edited() bool {
	l.shrunk = l.left()
	changed, came := false, false
	kept := true // all are what they were, whoever has which volume
	for _, j := range l.fresh {
		e := &l.match.fresh[j]
		i, there := l.at[e.address]
		if !there {
			came, kept = true, false
			continue
		}
		old := &l.match.old[i]
		l.handed = l.handed || l.followsOwner(old.owner, e.owner)
		changed = changed || !old.same(e) || old.owner != e.owner || l.change.sent(e.address)
		kept = kept && old.sameButVolumes(e)
	}
	switch _, numbered := numberOf(l.match.fresh[l.fresh[0]].address); {
	case l.handed, came && l.shrunk && numbered:
		return true
	case kept && !l.loses():
		return false // somebody gives its volumes to others, which loses nothing
	}
	return changed
}

// left reports whether the address of an element is no longer in the list.
func (l *suspect) left() bool {
	return slices.ContainsFunc(l.old, func(i int) bool { _, stays := l.now[l.match.old[i].address]; return !stays })
}

// loses reports whether something would be destroyed if all elements stayed where they are.
func (l *suspect) loses() bool {
	return l.left() || slices.ContainsFunc(l.fresh, func(j int) bool {
		i, there := l.at[l.match.fresh[j].address]
		return there && l.match.old[i].costsData(&l.match.fresh[j])
	})
}

func (l *suspect) pair() {
	var old, fresh []element
	var i0, j0 []int
	for _, i := range l.old {
		if l.is[i] == none && !l.change.sent(l.match.old[i].address) {
			old, i0 = append(old, l.match.old[i].described()), append(i0, i)
		}
	}
	for _, j := range l.fresh {
		if l.was[j] == none {
			fresh, j0 = append(fresh, l.match.fresh[j].described()), append(j0, j)
		}
	}
	// Counting alone misses a shortened list that has an element which was never created.
	_, numbered := numberOf(l.match.old[l.old[0]].address)
	if shortened := len(l.fresh) < len(l.old) || numbered && l.left(); shortened && blind(old, fresh) {
		l.pairBlind(i0, j0)
		return
	}
	p := &pairing{old: old, fresh: fresh, loses: l.loses(), handed: l.handed}
	for j, i := range p.pair() {
		if i != none {
			l.take(j0[j], i0[i])
		}
	}
}

// formerly returns the address that a machine had, "" for one that is new.
func (m *match) formerly(a spec.Address) spec.Address {
	j, known := m.now[a]
	switch {
	case !known:
		return a
	case m.was[j] == none:
		return ""
	}
	return m.old[m.was[j]].address
}

// becomes returns the address that a machine gets, "" for one that is gone.
func (m *match) becomes(a spec.Address) spec.Address {
	i, known := m.at[a]
	switch {
	case !known:
		return a
	case m.is[i] == none:
		return ""
	}
	return m.fresh[m.is[i]].address
}
