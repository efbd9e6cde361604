package planner

import (
	"fmt"
	"strings"

	"github.com/novaplan/novaplan/spec"
)

// clue is a way in which something new can be seen to be something that is gone: both have its key. "" says nothing.
type clue struct {
	key  func(e *element, whole bool) string // whole: its block is gone, or new, with all that is in it
	sure bool                                // several that are alike may be told apart by something else
	only bool                                // they only look alike
}

// clues, the surest first. What only looks alike counts for whole blocks, and for what is the only one.
var clues = []clue{
	{key: func(e *element, _ bool) string { return fmt.Sprint(e.address.Block(), " ", e.name) }, sure: true},
	{key: func(e *element, _ bool) string { return when(e.owner != "", e.owner+" "+bodyOf(e)) }, sure: true},
	{key: func(e *element, _ bool) string { return e.owner }},
	{key: func(e *element, _ bool) string { return fmt.Sprint(e.address.Block(), " ", bodyOf(e)) }},
	{key: func(e *element, whole bool) string { return when(whole, bodyOf(e)) }, sure: true, only: true},
	{key: func(e *element, whole bool) string {
		return when(whole, keyPart(e.address)+" "+bodyOf(e))
	}, sure: true, only: true},
	{key: func(e *element, whole bool) string { return when(whole, bodyOf(e)) }, only: true},
}

func when(ok bool, key string) string {
	if !ok {
		return ""
	}
	return key
}

func keyPart(a spec.Address) string { return strings.TrimPrefix(string(a), string(a.Block())) }

// renamed pairs what is gone with what is new. Where nothing tells which is which, it says so: a guess would give
// somebody another one's disk.
func (m *match) renamed() {
	gone, fresh := m.wholeBlocks()
	for _, c := range clues {
		old, now := m.loose()
		if len(old) == 0 || len(now) == 0 {
			return
		}
		was, is := map[string][]int{}, map[string][]int{}
		for _, i := range old {
			k := c.key(&m.old[i], gone[m.old[i].address.Block()])
			was[k] = append(was[k], i)
		}
		var keys []string
		for _, j := range now {
			k := c.key(&m.fresh[j], fresh[m.fresh[j].address.Block()])
			if is[k] = append(is[k], j); k != "" && len(is[k]) == 1 {
				keys = append(keys, k)
			}
		}
		for _, k := range keys {
			m.decide(c, was[k], is[k])
		}
	}
}

// decide says what a clue makes of things that have it in common.
func (m *match) decide(c clue, old, now []int) {
	if len(old) == 0 || sameList(&m.old[old[0]], &m.fresh[now[0]]) {
		return
	}
	if len(old) > 1 || len(now) > 1 {
		if !c.sure {
			m.doubts = append(m.doubts, doubt{old: old, fresh: now})
		}
		return
	}
	if c.only {
		if x := m.beside(old[0], now[0]); x != none {
			m.doubtBeside(old[0], now[0], x)
			return
		}
	}
	m.take(now[0], old[0])
}

// doubtBeside notes that names may have been handed on over something that kept its own, once for the elements of a
// block.
func (m *match) doubtBeside(i, j, x int) {
	for n := range m.doubts {
		d := &m.doubts[n]
		if len(d.beside) > 0 && m.old[d.old[0]].address.Block() == m.old[i].address.Block() &&
			m.fresh[d.fresh[0]].address.Block() == m.fresh[j].address.Block() {
			d.old, d.fresh, d.beside = append(d.old, i), append(d.fresh, j), append(d.beside, x)
			return
		}
	}
	m.doubts = append(m.doubts, doubt{old: []int{i}, fresh: []int{j}, beside: []int{x}})
}

// loose are the things of which nobody knows yet what became of them, and those that nothing is known to have been.
func (m *match) loose() (old, fresh []int) {
	unsure := map[spec.Address]bool{}
	for _, d := range m.doubts {
		for _, i := range d.old {
			unsure[m.old[i].address] = true
		}
		for _, j := range d.fresh {
			unsure[m.fresh[j].address] = true
		}
	}
	for i := range m.old {
		if a := m.old[i].address; m.is[i] == none && !unsure[a] && !m.change.sent(a) && !m.change.apart(a) {
			old = append(old, i)
		}
	}
	for j := range m.fresh {
		if a := m.fresh[j].address; m.was[j] == none && !unsure[a] && !m.change.apart(a) {
			fresh = append(fresh, j)
		}
	}
	return old, fresh
}

// sameList: elements of a list that only count its places aren't renamed; the list tells which is which.
func sameList(a, b *element) bool {
	_, oldNumber := numberOf(a.address)
	_, newNumber := numberOf(b.address)
	return a.address.Block() == b.address.Block() && oldNumber && newNumber
}

// wholeBlocks returns the blocks that left as a whole, and those that are new as a whole.
func (m *match) wholeBlocks() (gone, fresh map[spec.Address]bool) {
	gone, fresh = map[spec.Address]bool{}, map[spec.Address]bool{}
	for i := range m.old {
		gone[m.old[i].address.Block()] = true
	}
	for j := range m.fresh {
		fresh[m.fresh[j].address.Block()] = true
	}
	for b := range m.change.next.Heads() {
		delete(gone, b.Address.Block())
	}
	for b := range m.change.base.Heads() {
		delete(fresh, b.Address.Block())
	}
	return gone, fresh
}
