package state

import "slices"

// Any guest may lack these abilities, because of what is inside its disks' files.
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

// AbilitiesFor returns what a guest must be able to do for an operation. running matters only for a move between pools.
func AbilitiesFor(action Action, kind Kind, running bool) []Ability {
	switch {
	case action == Migrate && kind == Live:
		return []Ability{CanMove, CanMoveLive}
	case action == Migrate && kind != RebuildElsewhere:
		return []Ability{CanMove, CanMoveCold}
	case action == MoveDisks && running: // What keeps a disk from being copied for a snapshot does so for a move too.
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
