package refs

import (
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// Moves maps old addresses to new ones according to moved blocks.
type Moves struct {
	exact  map[spec.Address]spec.Address
	blocks []spec.Moved // the moves of whole blocks
}

// IndexMoves indexes the plain moves. It skips those that shift addresses which are still in use.
func IndexMoves(moves []spec.Moved) Moves {
	n := Moves{exact: map[spec.Address]spec.Address{}}
	for _, m := range moves {
		if m.Shift != "" {
			continue
		}
		n.exact[m.From] = m.To
		if m.From.Block() == m.From && m.To.Block() == m.To {
			n.blocks = append(n.blocks, m)
		}
	}
	return n
}

// Follow returns the address at the end of the chain of moves that starts at a.
func (n Moves) Follow(a spec.Address) spec.Address {
	for range len(n.exact) {
		next, moved := n.exact[a]
		if !moved {
			next = a
			for _, m := range n.blocks {
				next = m.Now(next)
			}
		}
		if next == a {
			return a
		}
		a = next
	}
	return a
}

// IsMoved reports whether a moved block that is still in effect starts at an address or at its block.
func IsMoved(s *spec.Spec, a spec.Address) bool {
	return slices.ContainsFunc(s.Moved, func(m spec.Moved) bool {
		return m.Shift != spec.ShiftDone && (m.From == a || m.From == a.Block())
	})
}
