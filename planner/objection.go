package planner

import (
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/guard"
	"github.com/novaplan/novaplan/planner/plan"
)

// Objection returns why a one-off command should not be advised for a guest under the applied spec, and what to do
// about it, as a clause. It returns "" if neither the guest nor its block stands in the way. It knows start, reboot,
// rebuild, restore, revert, migrate and snapshot.
func Objection(st state.State, in *state.Instance, action plan.AskAction) string {
	if _, isOwnedByAPI := st.Objects.Get(string(in.Address)); isOwnedByAPI {
		return fmt.Sprintf("%s it with the client that made it", action)
	}
	if st.Desired == nil {
		return ""
	}
	inst := &fleet.Instance{Have: in, Want: st.Desired.Index.Instances[in.Address]}
	if action == plan.AskRebuild {
		return guard.RebuildObjection(st, inst)
	}
	return guard.Objection(inst, plan.Ask{Action: action})
}
