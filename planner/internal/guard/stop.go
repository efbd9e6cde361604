package guard

import (
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/plan"
)

// RefuseLockedStop refuses to stop a locked guest, unless that carries out a stop which the fleet has recorded.
func RefuseLockedStop(out *draft.Draft, inst *fleet.Instance) bool {
	if inst.Want.Locked == "" || inst.Have.RecordedStop.IsFleets() {
		return false
	}
	m := LockedError(inst, inst.Want.Locked, "stop")
	m.Detail = append(m.Detail, "In an emergency, an operator of the whole fleet can run "+
		advise.Command("stop %s -despite-lock", inst.Address())+".")
	out.Fail(m)
	return true
}

// RefuseTenant refuses a tenant's command for a guest whose recorded stop binds the tenant.
func RefuseTenant(out *draft.Draft, inst *fleet.Instance, ask *plan.Ask) bool {
	if ask.ByFleet || !inst.Have.StopBindsTenant() {
		return false
	}
	out.Fail(plan.Message{Code: plan.CodeRecordedStop, Address: inst.Address(), Source: inst.Source(),
		Summary: fmt.Sprintf("%s can't %s: it was %s", inst.Address(), ask.Action, inst.Have.RecordedStop),
		Detail: []string{fmt.Sprintf("The stop is the fleet's, and %s, with %s.", state.OnlyFleetEnds,
			advise.Command("start %s", inst.Address()))}})
	return true
}
