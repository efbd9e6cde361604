package state

import (
	"fmt"

	"github.com/novaplan/novaplan/spec"
)

// stopRollout withdraws the pending rolling operations of a scope after one has failed, or after a guest didn't get
// ready. They count as cancelled by hand, so that no controller retries them automatically.
func (t *transition) stopRollout(failed *Operation) {
	_, isUnready := failed.Lack()
	if failed.Block == "" || !failed.Action.isRolling() && !isUnready {
		return
	}
	if failed.Wanted != 0 && failed.Wanted != t.Desired.Wanted(failed.Instance) || t.checksNewGuest(failed) {
		return // What is pending isn't what has failed. A guest that is away still counts against the limit.
	}
	var rest []string
	for id, op := range t.Operations.All() {
		restarts := op.Action.isRolling() || isUnready && op.Action == Migrate && t.MayHoldHosts(op.Instance)
		if op.Phase == Pending && op.Block == failed.Block && restarts && op.Owner() == failed.Owner() &&
			!t.mayMend(op, failed) && !t.hasBegunRestart(op) {
			rest = append(rest, id)
		}
	}
	n, what := 0, string(failed.Action)
	if failed.Action == CheckReady {
		what = "readiness check"
	}
	for _, id := range rest {
		n += t.withdrawOperation(id, fmt.Sprintf("%s: the %s of %s failed", CancelledByHand, what, failed.Instance))
	}
	if n > 0 {
		t.addEvent(Event{Kind: "cancel", Address: failed.Block, Request: failed.Request, Tenant: failed.Owner(),
			Message: fmt.Sprintf("stopped: the %s of %s failed, so %d more are left as they are",
				what, failed.Instance, n)})
	}
}

// checksNewGuest reports whether op is the readiness check of a create.
func (t *transition) checksNewGuest(op *Operation) bool {
	if op.Action != CheckReady || len(op.After) == 0 {
		return false
	}
	boot, ok := t.Operations.Get(op.After[0])
	return ok && boot.Action == Create
}

// mayMend reports whether op restarts a guest that a readiness check has found away, which takes nothing from its scope.
func (t *transition) mayMend(op, failed *Operation) bool {
	in, ok := t.Instances.Get(string(op.Instance))
	return failed.Action == CheckReady && ok && in.Setback.IsAway()
}

// MayHoldHosts reports whether an instance that isn't ready may hold up a drain or a roll.
func (st State) MayHoldHosts(a spec.Address) bool {
	return a.Tenant() == "" || st.QuotaOf(a.Tenant()).Allows(spec.QuotaHoldHosts)
}

// endCarriedOut ends an operation that has had its effect, and returns the end of its event. It has failed all the same
// if a migration reports an error, or if the guest didn't get ready.
func (t *transition) endCarriedOut(op *Operation, reason string) string {
	phase, ended := Done, " done"+t.describeSuccess(op)
	lack, isUnready := op.Lack()
	switch {
	case reason != "":
		phase, ended = Failed, " failed after it moved: "+reason
	case isUnready && op.Kind == Lenient:
		ended = " ended: " + lack
	case isUnready:
		reason = lack + "; it keeps its new " + op.Renews()
		phase, ended = Failed, " failed: "+reason
	}
	t.endOperation(*op, phase, reason)
	t.recordSuccess(op)
	if t.recordReadiness(op); isUnready && phase == Failed {
		t.stopRollout(op)
	}
	return ended
}
