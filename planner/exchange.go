package planner

import (
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// exchange finds out which written moves give things each other's names: web was web_new, and what was web is web_old.
// Such a move is made with the revision that it comes with, and never again: from then on, its old address is that of
// another thing.
type exchange struct {
	base, next  *spec.Spec
	there       func(spec.Address) bool
	had, wanted map[spec.Address]bool // by base, and by next

	moves map[spec.Address]spec.Address
	order []spec.Address
	by    map[spec.Address]int // which of the written moves says so
}

func (w *exchange) mark(recorded []spec.Address) {
	w.moves, w.by = map[spec.Address]spec.Address{}, map[spec.Address]int{}
	for i := range w.next.Moved {
		if m := &w.next.Moved[i]; m.From.Kind() == "instance" || m.From.Kind() == "volume" {
			m.Shift = w.read(i, recorded)
		}
	}
	w.possible()
	for _, from := range w.order {
		to, i := w.moves[from], w.by[from]
		m := &w.next.Moved[i]
		one := spec.Moved{From: from, To: to, Source: m.Source, Shift: spec.ShiftNow}
		if to == "" { // it can't have that address now
			one.To, one.Shift = m.Now(from), ""
			if w.wanted[from] || w.left(one.To) {
				continue
			}
		}
		if m.From == one.From && m.To == one.To {
			m.Shift = one.Shift
		} else {
			w.next.Moved = append(w.next.Moved, one)
		}
		if i := w.removed(to); i >= 0 && w.moves[to] == "" {
			w.next.Removed[i].Parked = parkedAt(to.Block(), to.Label(), w.next, w.there)
		}
	}
}

// read notes what a written move gives an address that is in use, and returns how it is marked then.
func (w *exchange) read(i int, recorded []spec.Address) spec.Shift {
	m := w.next.Moved[i]
	inside := m.From.Block() == m.To.Block() && m.From != m.From.Block() && m.To != m.To.Block()
	_, counted := numberOf(m.From)
	if inside && (counted && (w.wanted[m.From] || w.there(m.To)) || !w.wanted[m.To]) {
		return spec.ShiftDone
	}
	before := slices.ContainsFunc(w.base.Moved, func(b spec.Moved) bool { return b.From == m.From && b.To == m.To })
	shift := spec.Shift("")
	if w.wanted[m.From] {
		shift = spec.ShiftDone
	}
	for _, from := range recorded {
		to := m.Now(from)
		if to == from || !w.wanted[from] && !w.there(to) {
			continue
		}
		_, counted := numberOf(from)
		if before && w.had[from] && (w.wanted[from] || counted) {
			shift = spec.ShiftDone // it was about what had the address before
			continue
		}
		if _, twice := w.moves[from]; !twice {
			shift = spec.ShiftDone
			w.moves[from], w.by[from], w.order = to, i, append(w.order, from)
		}
	}
	return shift
}

// possible leaves out what would take an address from something that keeps it.
func (w *exchange) possible() {
	names := namesAfter(w.next.Moved)
	for again := true; again; {
		again = false
		for _, from := range w.order {
			to := w.moves[from]
			if to == "" {
				continue
			}
			free := !w.there(to) || w.moves[to] != "" || names.now(to) != to || w.removed(to) >= 0
			if !free || !w.wanted[to] {
				w.moves[from], again = "", true
			}
		}
	}
}

// left reports whether an element of a list is to leave an address for another place in it. Then the list says whether
// that is so.
func (w *exchange) left(a spec.Address) bool {
	return slices.ContainsFunc(w.next.Moved, func(m spec.Moved) bool {
		return m.From == a && m.Shift == spec.ShiftDone && m.From.Block() == m.To.Block()
	})
}

// removed returns the place of the block that comes with this revision and says that something is to go, or -1.
func (w *exchange) removed(a spec.Address) int {
	return slices.IndexFunc(w.next.Removed, func(r spec.Removed) bool {
		return r.From == a && r.Parked == "" &&
			!slices.ContainsFunc(w.base.Removed, func(b spec.Removed) bool {
				return b.From == r.From && b.Destroy == r.Destroy
			})
	})
}
