package identity

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/novaplan/novaplan/planner/internal/refs"
)

// numberingOffset reports whether the names merely number the elements (web-1, web-2, ...) and so do not identify them.
// The offset is the difference between that number and the index.
func (p *pairing) numberingOffset() (offset int, ok bool) {
	old, fresh := commonOffsets(p.old), commonOffsets(p.fresh)
	if len(old) == 0 || len(fresh) == 0 {
		return 0, false
	}
	for _, o := range old {
		if slices.Contains(fresh, o) {
			return o, true
		}
	}
	// Either the numbering starts at another value now, or the first elements left a list of such names.
	if namesWithin(p.old, p.fresh) || namesWithin(p.fresh, p.old) {
		return 0, false
	}
	return old[0], true
}

// namesWithin reports whether all names of a are among those of b.
func namesWithin(a, b []element) bool {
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

// commonOffsets returns each difference between a number in the name and the index that all elements share.
func commonOffsets(list []element) []int {
	var common []int
	for i := range list {
		at, ok := refs.Number(list[i].address)
		if !ok {
			return nil
		}
		var own []int
		for _, n := range numbersIn(list[i].name) {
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

// number is a run of digits in a name.
type number struct{ value, from, to int }

func numbersIn(name string) []number {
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

// nameWithoutNumber returns the name of an element with its number replaced by "#". A name that is derived from the
// address is no evidence.
func nameWithoutNumber(e *element, offset int) string {
	if e.name == refs.DefaultName(e.address) {
		return ""
	}
	at, _ := refs.Number(e.address)
	for _, n := range numbersIn(e.name) {
		if n.value == at+offset {
			return cmp.Or(e.name[:n.from]+"#"+e.name[n.to:], "#")
		}
	}
	return e.name
}
