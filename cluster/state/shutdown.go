package state

import (
	"slices"
	"time"

	"github.com/novaplan/novaplan/spec"
)

// Shutdown says how long an operation waits for its guest to shut down, and what it does if the guest is still on then.
type Shutdown struct {
	Wait time.Duration
	Cuts bool // the power is cut; otherwise the operation fails, and the guest keeps running
}

// ShutdownOf returns how an operation treats a guest that is slow to shut down. The power is cut only where somebody
// has said so: by the kind of operation, in the guest's block, or in its tenant's quota.
func (st State) ShutdownOf(in *Instance, op *Operation) Shutdown {
	s := Shutdown{Wait: in.TimeToShutDown(), Cuts: true}
	var block *spec.Instance
	if st.Desired != nil {
		block = st.Desired.Index.Instances[op.Instance]
	}
	_, isUnready := op.Lack()
	switch limit, limited := st.drainTimeout(in); {
	case in.ShutdownTimeout != spec.DefaultShutdownTimeout, block != nil && block.ShutdownTimeoutWritten:
		s.Wait = in.ShutdownTimeout
	case op.CutsPower, op.Kind == Hard, op.Reverts, op.Action == Terminate, op.Action.ExchangesDisks():
	case op.Action == Resize && isUnready && st.Desired.WatchOf(op.Instance).AutoRevert:
	case limited:
		s.Wait = limit
	default:
		return Shutdown{Wait: max(s.Wait, spec.ShutdownPatience)}
	}
	s.Wait = st.CapTimeout(in, s.Wait)
	return s
}

// IsDownFor reports whether a guest has been shut down ahead of a restart.
func (st State) IsDownFor(restart *Operation) bool {
	return restart.WasOn && !slices.ContainsFunc(restart.After, func(id string) bool {
		stop, ok := st.Operations.Get(id)
		return ok && stop.Kind == ForRestart && stop.Phase != Done
	})
}

// hasBegunRestart reports whether a pending restart is under way all the same, because its guest's shutdown is.
func (st State) hasBegunRestart(restart *Operation) bool {
	return restart.WasOn && !slices.ContainsFunc(restart.After, func(id string) bool {
		stop, ok := st.Operations.Get(id)
		return ok && stop.Kind == ForRestart && stop.Phase == Pending
	})
}

// withdrawShutdown withdraws what is pending of the shutdown ahead of a restart, and of the work in between. Whichever
// of those is running starts the guest again when it ends.
func (t *transition) withdrawShutdown(restart *Operation, reason string) {
	for _, id := range restart.After {
		if op, ok := t.Operations.Get(id); ok && op.Instance == restart.Instance &&
			(op.Kind == ForRestart || op.WhileOff) {
			t.withdrawOperation(id, reason)
		}
	}
}

// RecordsPowerCuts reports whether an operation can have CutsPower. A leader of the previous release always cuts it.
func (st State) RecordsPowerCuts() bool { return !st.isBelow(levelDefaults) }
