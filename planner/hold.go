package planner

import (
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
)

// OutlastsHold reports whether an operation may run unattended although its stack is held. It carries out a recorded
// stop that doesn't rest on the restored record, or it does nothing.
func OutlastsHold(st state.State, op *state.Operation) bool {
	if op.Reason.Code != plan.ReasonRecordedStop {
		return op.Action == state.Barrier
	}
	in, ok := st.Instances.Get(string(op.Instance))
	return ok && in.RecordedStop != nil && !st.HasArchivedStop(in)
}
