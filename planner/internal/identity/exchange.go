package identity

import (
	"slices"

	"github.com/novaplan/novaplan/planner/internal/refs"
	"github.com/novaplan/novaplan/spec"
)

// exchange finds the written moves that pass names on, such as web to web_old and web_new to web. Such a move is
// applied only with the revision that introduces it, because its old address belongs to another element afterwards.
type exchange struct {
	base, next  *spec.Spec
	exists      func(spec.Address) bool
	had, wanted map[spec.Address]bool // the addresses that base and next declare

	moves      map[spec.Address]spec.Address
	order      []spec.Address
	movedIndex map[spec.Address]int // the index in next.Moved of the block behind each move
}

// mark sets the Shift of the moves in next, and adds a move for each element of a block that needs its own.
func (w *exchange) mark(recorded []spec.Address) {
	w.moves, w.movedIndex = map[spec.Address]spec.Address{}, map[spec.Address]int{}
	for i := range w.next.Moved {
		if m := &w.next.Moved[i]; m.From.HoldsData() {
			m.Shift = w.collectMove(i, recorded)
		}
	}
	w.dropInfeasible()
	for _, from := range w.order {
		to, i := w.moves[from], w.movedIndex[from]
		m := &w.next.Moved[i]
		one := spec.Moved{From: from, To: to, Source: m.Source, Shift: spec.ShiftNow}
		if to == "" { // The destination is not available.
			one.To, one.Shift = m.Now(from), ""
			if w.wanted[from] || w.movesWithinList(one.To) {
				continue
			}
		}
		if m.From == one.From && m.To == one.To {
			m.Shift = one.Shift
		} else {
			w.next.Moved = append(w.next.Moved, one)
		}
		if i := w.findNewRemoved(to); i >= 0 && w.moves[to] == "" {
			w.next.Removed[i].Parked = parkingAddress(to.Block(), w.parkingName(to), w.next, w.exists)
		}
	}
}

// parkingName returns the key under which the holder of an address is parked. One of a list keeps its name, by which
// it can return.
func (w *exchange) parkingName(a spec.Address) string {
	for b := range w.base.Heads() {
		if b.Address == a && isNumbered(a) {
			return b.Name
		}
	}
	return a.Label()
}

// collectMove notes the elements that the i-th moved block sends to an address in use, and returns the block's mark.
func (w *exchange) collectMove(i int, recorded []spec.Address) spec.Shift {
	m := w.next.Moved[i]
	inside := m.From.Block() == m.To.Block() && m.From != m.From.Block() && m.To != m.To.Block()
	_, counted := refs.Number(m.From)
	if inside && (counted && (w.wanted[m.From] || w.exists(m.To)) || !w.wanted[m.To]) {
		return spec.ShiftDone
	}
	before := slices.ContainsFunc(w.base.Moved, func(b spec.Moved) bool { return b.From == m.From && b.To == m.To })
	shift := spec.Shift("")
	if w.wanted[m.From] {
		shift = spec.ShiftDone
	}
	for _, from := range recorded {
		to := m.Now(from)
		if to == from || !w.wanted[from] && !w.exists(to) {
			continue
		}
		if before && w.had[from] && (w.wanted[from] || isNumbered(from)) {
			shift = spec.ShiftDone // The block referred to an earlier holder of the address.
			continue
		}
		if _, twice := w.moves[from]; !twice {
			shift = spec.ShiftDone
			w.moves[from], w.movedIndex[from], w.order = to, i, append(w.order, from)
		}
	}
	return shift
}

// dropInfeasible cancels the moves that would take an address from an element that keeps it.
func (w *exchange) dropInfeasible() {
	names := refs.IndexMoves(w.next.Moved)
	for again := true; again; {
		again = false
		for _, from := range w.order {
			to := w.moves[from]
			if to == "" {
				continue
			}
			free := !w.exists(to) || w.moves[to] != "" || names.Follow(to) != to || w.findNewRemoved(to) >= 0
			if !free || !w.wanted[to] {
				w.moves[from], again = "", true
			}
		}
	}
}

// movesWithinList reports whether a moved block sends an element to another position in its list. Matching the list
// decides whether that happens.
func (w *exchange) movesWithinList(a spec.Address) bool {
	return slices.ContainsFunc(w.next.Moved, func(m spec.Moved) bool {
		return m.Now(a) != a && m.Shift == spec.ShiftDone && m.From.Keyless() == m.To.Keyless()
	})
}

// findNewRemoved returns the index of a removed block for an address that this revision introduces, or -1.
func (w *exchange) findNewRemoved(a spec.Address) int {
	return slices.IndexFunc(w.next.Removed, func(r spec.Removed) bool {
		return r.From == a && r.Parked == "" &&
			!slices.ContainsFunc(w.base.Removed, func(b spec.Removed) bool {
				return b.From == r.From && b.Destroy == r.Destroy
			})
	})
}
