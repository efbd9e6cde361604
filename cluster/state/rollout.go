package state

import "fmt"

// rollingActions are applied to a block a few instances at a time. The first failure stops the rollout.
var rollingActions = map[Action]bool{Reboot: true, Resize: true, Rebuild: true}

// stopRollout withdraws the pending rolling operations of a block after one has failed. They count as cancelled by
// hand, so that no controller retries them automatically.
func (t *transition) stopRollout(failed *Operation) {
	if t.Level < LevelLifecycle || failed.Block == "" || !rollingActions[failed.Action] {
		return
	}
	var rest []string
	for id, op := range t.Operations.All() {
		if op.Phase == Pending && op.Block == failed.Block && rollingActions[op.Action] &&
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
