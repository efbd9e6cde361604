package state

import "fmt"

// stopRollout withdraws the pending rolling operations of a block after one has failed. They count as cancelled by
// hand, so that no controller retries them automatically.
func (t *transition) stopRollout(failed *Operation) {
	if t.Level < LevelLifecycle || failed.Block == "" || !failed.Action.isRolling() {
		return
	}
	var rest []string
	for id, op := range t.Operations.All() {
		if op.Phase == Pending && op.Block == failed.Block && op.Action.isRolling() &&
			op.Owner() == failed.Owner() {
			rest = append(rest, id)
		}
	}
	n := 0
	for _, id := range rest {
		n += t.withdrawOperation(id,
			fmt.Sprintf("%s: the %s of %s failed", CancelledByHand, failed.Action, failed.Instance))
	}
	if n > 0 {
		t.addEvent(Event{Kind: "cancel", Address: failed.Block, Request: failed.Request, Tenant: failed.Owner(),
			Message: fmt.Sprintf("stopped: the %s of %s failed, so %d more are left as they are",
				failed.Action, failed.Instance, n)})
	}
}
