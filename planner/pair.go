package planner

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/spec"
)

// mark reads what may tell elements apart, "" when it says nothing.
type mark func(*element) string

// pairing finds out which element of the old list each of the new one is.
type pairing struct {
	old, fresh []element
	was        []int  // by new element: the old one that it is, or none
	taken      []bool // by old element
	at         map[spec.Address]int
	loses      bool // data would be lost if every element kept its address, so mere likeness counts too
	handed     bool // volumes went with their machines
	named      bool // names tell one from the other
}

const none = -1

// pair returns for each new element the old one that it is, or none. What changed in place stays where it is. loses
// says that something would be destroyed if every element stayed at its address: then what is merely alike counts too.
// handed says of volumes that their machines have other addresses now: each belongs to its machine.
func (p *pairing) pair() []int {
	old, fresh := p.old, p.fresh
	p.was, p.taken, p.at = make([]int, len(fresh)), make([]bool, len(old)), make(map[spec.Address]int, len(old))
	for i := range p.was {
		p.was[i] = none
	}
	for i := range old {
		p.at[old[i].address] = i
	}
	marks := p.telling()
	whole := func(e *element) string {
		parts := []string{e.rest}
		for _, m := range marks {
			parts = append(parts, m(e))
		}
		return strings.Join(parts, "\x00")
	}
	if len(marks) > 0 || p.loses {
		if allAlike(old, fresh, whole) {
			p.unmoved()
		}
		p.ends(whole)
		for _, m := range marks {
			p.unique(m)
		}
		p.alike(whole)
	}
	p.edited()
	return p.was
}

// edited pairs what is left where it is, unless it is somebody else: in a list of names that was also cut or shifted,
// another name is another machine.
func (p *pairing) edited() {
	shifted := false
	stays := make(map[spec.Address]bool, len(p.fresh))
	for j, i := range p.was {
		stays[p.fresh[j].address] = true
		shifted = shifted || i != none && p.old[i].address != p.fresh[j].address
	}
	for i := range p.old {
		shifted = shifted || !p.taken[i] && !stays[p.old[i].address]
	}
	for j := range p.fresh {
		i, there := p.at[p.fresh[j].address]
		if !there || p.taken[i] {
			continue
		}
		_, numbered := numberOf(p.old[i].address)
		if !(p.named && numbered && shifted && p.old[i].name != p.fresh[j].name) &&
			!(p.handed && p.old[i].owner != p.fresh[j].owner) {
			p.take(j, i)
		}
	}
}

// allAlike reports whether nothing tells any element from another.
func allAlike(old, fresh []element, whole mark) bool {
	other := func(e element) bool { return whole(&e) != whole(&old[0]) }
	return len(old) > 0 && !slices.ContainsFunc(old, other) && !slices.ContainsFunc(fresh, other)
}

// unmoved leaves as many where they are as there are addresses for.
func (p *pairing) unmoved() {
	for j := range p.fresh {
		if i, there := p.at[p.fresh[j].address]; there {
			p.take(j, i)
		}
	}
}

func (p *pairing) take(j, i int) {
	if p.was[j] == none && !p.taken[i] {
		p.was[j], p.taken[i] = i, true
	}
}

// ends pairs what is the same from the first element on, and from the last one back: the rest is what was edited.
func (p *pairing) ends(whole mark) {
	i := 0
	for i < min(len(p.old), len(p.fresh)) && p.old[i].address == p.fresh[i].address &&
		whole(&p.old[i]) == whole(&p.fresh[i]) {
		p.take(i, i)
		i++
	}
	a, b := len(p.old)-1, len(p.fresh)-1
	for a >= i && b >= i && whole(&p.old[a]) == whole(&p.fresh[b]) {
		p.take(b, a)
		a, b = a-1, b-1
	}
}

// unique pairs elements that alone have a mark, in either list.
func (p *pairing) unique(m mark) {
	old, fresh := alone(p.old, m), alone(p.fresh, m)
	for v, j := range fresh {
		if i, there := old[v]; there && i != none && j != none {
			p.take(j, i)
		}
	}
}

// alone returns by each value of a mark the element that has it, none when there are several.
func alone(list []element, m mark) map[string]int {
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

// alike pairs what is left and equal in everything, in order: then one is as good as another.
func (p *pairing) alike(whole mark) {
	left := map[string][]int{}
	for i := range p.old {
		if !p.taken[i] {
			left[whole(&p.old[i])] = append(left[whole(&p.old[i])], i)
		}
	}
	for j := range p.fresh {
		if same := left[whole(&p.fresh[j])]; p.was[j] == none && len(same) > 0 {
			left[whole(&p.fresh[j])] = same[1:]
			p.take(j, same[0])
		}
	}
}

// telling returns the marks that tell the elements of this list apart, the best first. A name does, unless it is only
// the element's number; anything else does when it was seen to wander from one address to another.
func (p *pairing) telling() []mark {
	var marks []mark
	name := func(e *element) string { return e.name }
	if offset, numbered := p.numbered(); numbered {
		name = func(e *element) string { return unnumbered(e, offset) }
		marks = p.add(marks, name)
	} else {
		marks, p.named = append(marks, name), true
		if !slices.ContainsFunc(p.fresh, namedIn(p.old)) { // all may have got another domain
			marks = p.add(marks, func(e *element) string { host, _, _ := strings.Cut(e.name, "."); return host })
		}
	}
	if p.handed {
		marks = append(marks, func(e *element) string { return e.owner })
	}
	if len(p.old) == 0 {
		return marks
	}
	for n := range p.old[0].marks {
		marks = p.add(marks, func(e *element) string { return e.marks[n] })
	}
	if p.loses {
		for n := range p.old[0].hints {
			marks = p.add(marks, func(e *element) string { return e.hints[n] })
		}
	}
	return marks
}

func (p *pairing) add(marks []mark, m mark) []mark {
	if p.wandered(m) {
		return append(marks, m)
	}
	return marks
}

func (p *pairing) wandered(m mark) bool {
	old := alone(p.old, m)
	for v, j := range alone(p.fresh, m) {
		if i, there := old[v]; there && i != none && j != none && p.old[i].address != p.fresh[j].address {
			return true
		}
	}
	return false
}

// numbered reports whether names only count the elements, so that one says nothing of which machine it is: web-1,
// web-2, ...
func (p *pairing) numbered() (offset int, ok bool) {
	old, fresh := offsets(p.old), offsets(p.fresh)
	if len(old) == 0 || len(fresh) == 0 {
		return 0, false
	}
	for _, o := range old {
		if slices.Contains(fresh, o) {
			return o, true
		}
	}
	// Either they are counted from another number now, or the first ones left a list of such names.
	if within(p.old, p.fresh) || within(p.fresh, p.old) {
		return 0, false
	}
	return old[0], true
}

// within reports whether all names of a are among those of b.
func within(a, b []element) bool {
	named := namedIn(b)
	return !slices.ContainsFunc(a, func(e element) bool { return !named(e) })
}

// namedIn returns a test of whether an element has the name of one in a list.
func namedIn(list []element) func(element) bool {
	names := make(map[string]bool, len(list))
	for i := range list {
		names[list[i].name] = true
	}
	return func(e element) bool { return names[e.name] }
}

// offsets are the numbers by which the names of all elements count from their places in the list.
func offsets(list []element) []int {
	var common []int
	for i := range list {
		at, ok := numberOf(list[i].address)
		if !ok {
			return nil
		}
		var own []int
		for _, n := range numbers(list[i].name) {
			own = append(own, n.value-at)
		}
		if i == 0 {
			common = own
		}
		common = slices.DeleteFunc(common, func(o int) bool { return !slices.Contains(own, o) })
		if len(common) == 0 {
			return nil
		}
	}
	return common
}

// numberOf returns the place of an element that is known by its number: vm[2], or vm["2"].
func numberOf(a spec.Address) (int, bool) {
	key := strings.Trim(strings.TrimPrefix(string(a), string(a.Block())), `[]"`)
	n, err := strconv.Atoi(key)
	return n, err == nil
}

// number is a run of digits in a name.
type number struct{ value, from, to int }

func numbers(name string) []number {
	var all []number
	for i := 0; i < len(name); i++ {
		from := i
		for i < len(name) && name[i] >= '0' && name[i] <= '9' {
			i++
		}
		if n, err := strconv.Atoi(name[from:i]); err == nil {
			all = append(all, number{n, from, i})
		}
	}
	return all
}

// unnumbered is the name of an element without its number, "" when nothing is left.
func unnumbered(e *element, offset int) string {
	at, _ := numberOf(e.address)
	for _, n := range numbers(e.name) {
		if n.value == at+offset {
			return cmp.Or(e.name[:n.from]+"#"+e.name[n.to:], "#")
		}
	}
	return e.name
}
