package state

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// WasCancelledByHand reports whether a user cancelled the operation, and it has ended without being done.
func (o *Operation) WasCancelledByHand() bool {
	return o.Phase == Cancelled && strings.HasPrefix(o.Error, CancelledByHand) ||
		o.CancelReason != "" && o.Phase.Final() && o.Phase != Done && !o.GaveWay()
}

// WithDependents returns ids and the pending operations that wait for them, directly or not, in the order of approval.
func (st State) WithDependents(ids []string) []string {
	found := map[string]bool{}
	for queue := slices.Clone(ids); len(queue) > 0; queue = queue[1:] {
		op, ok := st.Operations.Get(queue[0])
		if !ok || found[op.ID] {
			continue
		}
		found[op.ID] = true
		if op.Phase.Final() { // Nothing waits for it any more.
			continue
		}
		prefix := op.ID + keySep
		for key := range st.index.dependents.Prefix(prefix) {
			queue = append(queue, key[len(prefix):])
		}
	}
	return slices.SortedFunc(maps.Keys(found), CompareIDs)
}

// cancelOpen withdraws pending operations and marks those that have begun, for whichever leader has them. All
// dependents get the user's reason too, so that no controller retries them. Repeating the command changes nothing.
func (t *transition) cancelOpen(c *Cancel) *Refusal {
	if refused := t.requireLevel(levelRealSize); refused != nil {
		return refused
	}
	if c.Reason == "" {
		return refuse(Invalid, "cancelling running operations needs a reason")
	}
	ids, pending, running := t.WithDependents(c.Operations), 0, 0
	for _, id := range slices.Backward(ids) {
		pending += t.withdrawOperation(id, c.Reason)
		if op, _ := t.Operations.Get(id); !op.Phase.Final() && op.CancelReason == "" {
			next := *op
			next.CancelReason = c.Reason
			t.setOperation(&next)
			running++
		}
	}
	if pending+running > 0 {
		t.addEvent(Event{
			Kind: "cancel", By: c.By, Request: c.Request, From: c.From,
			Tenant:  commonOwner(ids, func(id string) string { op, _ := t.Operations.Get(id); return op.Owner() }),
			Message: fmt.Sprintf("%d pending and %d running operations %s", pending, running, c.Reason),
		})
	}
	return nil
}
