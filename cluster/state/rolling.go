package state

import "fmt"

// rolling are the actions that go through a block a few instances at a time. The first one that doesn't come up again
// stops the rest.
var rolling = map[Action]bool{Reboot: true, Resize: true, Rebuild: true}

// stopRolling withdraws what was to be done to the others of a block when it went wrong with one. It counts as
// withdrawn by hand: no controller goes on with it by itself.
func (t *transition) stopRolling(failed *Operation) {
	if t.Level < LevelLifecycle || failed.Block == "" || !rolling[failed.Action] {
		return
	}
	var rest []string
	for id, op := range t.Operations.All() {
		if op.Phase == Pending && op.Block == failed.Block && rolling[op.Action] {
			rest = append(rest, id)
		}
	}
	n := 0
	for _, id := range rest {
		n += t.withdraw(id, fmt.Sprintf("%s: the %s of %s failed", CancelledByHand, failed.Action, failed.Instance))
	}
	if n > 0 {
		t.event(Event{Kind: "cancel", Address: failed.Block, Request: failed.Request,
			Message: fmt.Sprintf("stopped: the %s of %s failed, so %d more are left as they are",
				failed.Action, failed.Instance, n)})
	}
}
