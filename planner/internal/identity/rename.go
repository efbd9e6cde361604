package identity

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/planner/internal/refs"
	"github.com/novaplan/novaplan/spec"
)

// clue is a way to recognize a new element as a removed one: both have the same key. The key "" is no evidence.
type clue struct {
	key          func(e *element, whole bool) string // whole is true if the element's entire block is gone or new
	defersTies   bool                                // a tie is left to later clues instead of becoming an ambiguity
	likenessOnly bool                                // equal keys show only likeness
}

// clues are tried in this order, the strongest first. Mere likeness counts only for whole blocks and unique elements.
var clues = []clue{
	{key: func(e *element, _ bool) string { return fmt.Sprint(e.address.Block(), " ", e.name) }, defersTies: true},
	{key: func(e *element, _ bool) string { return keyIf(e.owner != "", e.owner+" "+bodyOf(e)) }, defersTies: true},
	{key: func(e *element, _ bool) string { return e.owner }},
	{key: func(e *element, _ bool) string { return fmt.Sprint(e.address.Block(), " ", bodyOf(e)) }},
	{key: func(e *element, whole bool) string {
		place := placeInModule(e.address)
		return keyIf(whole && place != "", place+" "+bodyOf(e))
	}, defersTies: true},
	{key: func(e *element, whole bool) string { return keyIf(whole, bodyOf(e)) }, defersTies: true, likenessOnly: true},
	{key: func(e *element, whole bool) string {
		return keyIf(whole, refs.Key(e.address)+" "+bodyOf(e))
	}, defersTies: true, likenessOnly: true},
	{key: func(e *element, whole bool) string { return keyIf(whole, bodyOf(e)) }, likenessOnly: true},
}

func keyIf(ok bool, key string) string {
	if !ok {
		return ""
	}
	return key
}

// pairRenamed pairs removed elements with new ones. Without evidence it notes an ambiguity, because a guess could give
// an instance another one's disk.
func (m *match) pairRenamed(clues []clue) {
	if !slices.Contains(m.oldOf, none) || !slices.Contains(m.freshOf, none) {
		return
	}
	gone, fresh := m.wholeBlocks()
	for _, c := range clues {
		old, now := m.unpaired()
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
			is[k] = append(is[k], j)
			if k != "" && len(is[k]) == 1 {
				keys = append(keys, k)
			}
		}
		for _, k := range keys {
			m.applyClue(c, was[k], is[k])
		}
	}
}

// applyClue pairs the elements that share the key of a clue, or notes an ambiguity.
func (m *match) applyClue(c clue, old, now []int) {
	if len(old) == 0 || inSameNumberedList(&m.old[old[0]], &m.fresh[now[0]]) {
		return
	}
	if len(old) > 1 || len(now) > 1 {
		if !c.defersTies {
			m.ambiguities = append(m.ambiguities, ambiguity{old: old, fresh: now})
		}
		return
	}
	if c.likenessOnly {
		if x := m.findLookalike(old[0], now[0]); x != none {
			m.noteLookalike(old[0], now[0], x)
			return
		}
	}
	m.link(now[0], old[0])
}

// noteLookalike notes that the rename from i to j may instead be a chain through x. The elements of one block share an
// ambiguity.
func (m *match) noteLookalike(i, j, x int) {
	for n := range m.ambiguities {
		d := &m.ambiguities[n]
		if len(d.lookalikes) > 0 && m.old[d.old[0]].address.Block() == m.old[i].address.Block() &&
			m.fresh[d.fresh[0]].address.Block() == m.fresh[j].address.Block() {
			d.old, d.fresh, d.lookalikes = append(d.old, i), append(d.fresh, j), append(d.lookalikes, x)
			return
		}
	}
	m.ambiguities = append(m.ambiguities, ambiguity{old: []int{i}, fresh: []int{j}, lookalikes: []int{x}})
}

// unpaired returns the old and new elements that are still open for pairing.
func (m *match) unpaired() (old, fresh []int) {
	unsure := map[spec.Address]bool{}
	for _, d := range m.ambiguities {
		for _, i := range d.old {
			unsure[m.old[i].address] = true
		}
		for _, j := range d.fresh {
			unsure[m.fresh[j].address] = true
		}
	}
	for i := range m.old {
		if a := m.old[i].address; m.freshOf[i] == none && !unsure[a] && !m.edit.isRemoved(a) && !m.edit.isExempt(a) {
			old = append(old, i)
		}
	}
	for j := range m.fresh {
		if a := m.fresh[j].address; m.oldOf[j] == none && !unsure[a] && !m.edit.isExempt(a) {
			fresh = append(fresh, j)
		}
	}
	return old, fresh
}

// inSameNumberedList reports whether two elements belong to one list that is addressed by number. These are matched by
// pairLists, not as renames.
func inSameNumberedList(a, b *element) bool {
	_, oldNumber := refs.Number(a.address)
	_, newNumber := refs.Number(b.address)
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
	for b := range m.edit.next.Heads() {
		delete(gone, b.Address.Block())
	}
	for b := range m.edit.base.Heads() {
		delete(fresh, b.Address.Block())
	}
	return gone, fresh
}
