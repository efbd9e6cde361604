package state

import "slices"

// Any guest may lack these abilities, because of the content of its disk files.
const (
	CanMirror Ability = "change pools live"
	CanShelve Ability = "be shelved"
)

// Obstacles are the reasons why one guest lacks abilities.
type Obstacles []Obstacle

// To returns the first obstacle to any of the abilities, or nil.
func (all Obstacles) To(abilities ...Ability) *Obstacle {
	for _, ability := range abilities {
		if i := slices.IndexFunc(all, func(o Obstacle) bool { return o.Prevents == ability }); i >= 0 {
			return &all[i]
		}
	}
	return nil
}

// AbilitiesFor returns the abilities that an operation requires of a guest. running matters only for a move between
// pools.
func AbilitiesFor(action Action, kind Kind, running bool) []Ability {
	switch {
	case action == Migrate && kind == Live:
		return []Ability{CanMove, CanMoveLive}
	case action == Migrate && kind != RebuildElsewhere:
		return []Ability{CanMove, CanMoveCold}
	case action == MoveDisks && running: // An obstacle to a snapshot's copy also blocks a move.
		return []Ability{CanChangePool, CanSnapshot, CanMirror}
	case action == MoveDisks:
		return []Ability{CanChangePool, CanSnapshot}
	case action == Shelve:
		return []Ability{CanShelve, CanSnapshot, CanMove}
	case action == TakeSnapshot:
		return []Ability{CanSnapshot}
	}
	return nil
}
