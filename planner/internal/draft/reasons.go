package draft

import (
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// StateReason returns the reason of a change that brings an instance into the state that its block sets.
func StateReason(p spec.Power) state.Reason {
	return state.Reason{Code: plan.ReasonStateChanged, Message: fmt.Sprintf("state = %q", p)}
}

// AskReason returns the reason of a change that a one-off command requests.
func AskReason(ask *plan.Ask) state.Reason {
	name := string(ask.Action)
	if ask.Action == plan.AskDiscard || ask.Action == plan.AskDiscardBackup {
		name = "delete"
	}
	return state.Reason{Code: plan.ReasonRequested, Message: name + " was asked for"}
}
