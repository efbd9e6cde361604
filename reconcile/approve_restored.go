package reconcile

import (
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/internal/commit"
)

// endsHold reports whether an approval puts the whole spec of a held stack in force. A part of a spec says nothing
// about the rest, and a one-off command nothing about any of it.
func endsHold(st state.State, a planner.Approval) bool {
	o := a.Options
	isWhole := len(o.Target)+len(o.Exclude)+len(o.Asks) == 0 && o.Roll == nil && o.Rebalance == nil && o.Evacuate == nil
	return st.Restoration.Lists(a.Tenant()) && (a.Spec != nil || o.Destroy) && isWhole
}

// checkHold refuses the controller's own work on a held stack. Each loop leaves such work out, and this catches what
// one of them misses.
func checkHold(st state.State, a planner.Approval, p *plan.Plan) error {
	if st.Restoration == nil || a.By != commit.ByController || a.Spec != nil {
		return nil
	}
	for i := range p.Operations {
		if op := &p.Operations[i]; st.IsHeld(op.Owner()) && !planner.OutlastsHold(st, op) {
			return blockedError{plan.Message{
				Summary: fmt.Sprintf("the stack of %s is held since the record was restored", op.Subject()),
			}}
		}
	}
	return nil
}
