package plan

import "strings"

// deferredPrefix begins the code of a warning that a guest or volume is busy, so that a change which the proposed spec
// asks for is left to a later plan. The change's action follows.
const deferredPrefix = "deferred-"

// DeferredCode returns the code of the warning that stands for a deferred change.
func DeferredCode(action ChangeAction) string { return deferredPrefix + string(action) }

// DeferredAction is the inverse of DeferredCode. ok is false for any other code.
func DeferredAction(code string) (_ ChangeAction, ok bool) {
	action, ok := strings.CutPrefix(code, deferredPrefix)
	return ChangeAction(action), ok
}

// Deferred returns the changes that follow from an approval once the open operations have ended. They have only an
// address and an action.
func (p *Plan) Deferred() (changes []Change) {
	for i := range p.Warnings {
		if action, ok := DeferredAction(p.Warnings[i].Code); ok {
			changes = append(changes,
				Change{Address: p.Warnings[i].Address, Action: action, Interrupts: action == ActStop})
		}
	}
	return changes
}
