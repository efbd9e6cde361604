package inplace

import (
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
)

// Release plans to end the states that keep a tenant's guest on a draining host, whether or not it is locked. It
// updates inst to its future state, so that its move can be planned.
func (u *Updater) Release(inst *fleet.Instance) {
	if inst.Domain == nil {
		return
	}
	reason := state.Reason{Code: plan.ReasonHostDrain, Message: "host " + inst.Host.Name() + " is draining"}
	first, domain, have := len(u.draft.Jobs), *inst.Domain, *inst.Have
	if have.Kept != nil && !have.Pool.Shared {
		u.confirmResize(inst, reason)
		have.Kept = nil
	}
	if domain.Power == observed.PowerSaved {
		u.draft.Act(inst, state.StartUp, plan.ActResume, reason)
		u.draft.Act(inst, state.Suspend, plan.ActSuspend, reason) // It is ordered after the move.
		domain.Power = observed.PowerRunning
	}
	if have.Rescued() {
		u.planUnrescue(inst)
		have.Rescue, domain.Power = "", observed.PowerRunning
	}
	for _, j := range u.draft.Jobs[first:] {
		j.Op.Overrules, j.Op.Reason, j.Change.Reason = true, reason, reason
	}
	inst.Domain, inst.Have = &domain, &have
}
