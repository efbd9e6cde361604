package inplace

import (
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/images"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
)

// FollowSuperseded handles a guest whose rebuild or resize has begun, and brings what the spec no longer has. A rebuild
// is followed by another, and then no longer waits for its guest, so that a revert needn't sit out a broken image.
func (u *Updater) FollowSuperseded(inst *fleet.Instance) {
	jobs := u.draft.JobsOf(inst.Address())
	if len(jobs) == 0 || jobs[0].Op.Phase != state.Running || len(u.given.Options.Asks) > 0 {
		return
	}
	begun, then := jobs[0], *inst
	if _, hasFailed := begun.Op.Lack(); hasFailed { // It is going back, and would take a follower with it.
		return
	}
	switch op := &begun.Op; {
	case op.Action == state.Resize && u.given.Index.Flavors[inst.Want.Flavor] != nil && !inst.Want.Ignores("flavor") &&
		fleet.FlavorSize(u.given, inst) != op.Size.Minus(op.Spare):
		u.draft.Warn(plan.Message{Code: plan.CodeSuperseded, Address: inst.Address(), Source: inst.Source(),
			Summary: fmt.Sprintf("%s is being resized for an earlier spec", inst.Address()),
			Detail:  []string{"That resize runs to its end. The next apply gives it the size that it should have now."}})
	case op.IsRebuild() && op.Build != nil && op.Recovery == nil && len(jobs) == 1:
		then.Have = inst.Have.From(op.Build.BuiltFrom())
		then.Domain = &observed.Domain{Power: observed.PowerRunning}
		if inst.Have.Stopped {
			then.Domain.Power = observed.PowerOff
		}
		reason := state.Reason{Code: plan.ReasonImageChanged, Message: "its image changed again"}
		diffs := images.Diff(u.given, &then)
		if len(diffs) == 0 {
			if !inst.Want.UserDataRebuildOnChange || u.given.HasUserData(inst.Want, state.FingerprintOf(op.Build.UserData)) {
				return
			}
			reason = state.Reason{Code: plan.ReasonImageChanged, Message: "its user data changed again"}
		}
		if j := u.planRebuild(&then, reason, diffs); j != nil {
			if j.WaitFor(begun); len(diffs) > 0 && len(images.Diff(u.given, inst)) == 0 {
				j.Change.Details = append(j.Change.Details, adviseKeptRoot(inst))
			}
			u.draft.Unchecked[inst.Address()] = true
		}
	}
}
