package guard

import (
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Advise returns offer, a sentence that names a one-off command, if that command would be accepted. Otherwise it
// returns the objection as a sentence.
func Advise(inst *fleet.Instance, ask plan.Ask, offer string) string {
	return Unless(Objection(inst, ask), offer)
}

// Unless returns offer if there is no objection, and otherwise the objection as a sentence.
func Unless(objection, offer string) string {
	if objection != "" {
		return objection + "."
	}
	return offer
}

// AdviseRestoreElsewhere is Advise for the restore of a guest whose host is lost.
func AdviseRestoreElsewhere(inst *fleet.Instance, offer string) string {
	lost := &fleet.Instance{Have: inst.Have, Want: inst.Want, Recovers: true}
	return Advise(lost, plan.Ask{Action: plan.AskRestore}, offer)
}

// Recorded pairs an instance of the record with its block, for Objection.
func Recorded(given *input.Given, in *state.Instance) *fleet.Instance {
	return &fleet.Instance{Have: in, Want: given.Index.Instances[in.Address]}
}

// Objection returns why a one-off command would be refused once the guest's block is applied, and what to do about it.
// That is a clause which begins with the address, or "". It runs the command's own checks of the guest and its block,
// but doesn't look for room on a host. inst needs only Have and Want, and Recovers if the guest has lost disks.
func Objection(inst *fleet.Instance, ask plan.Ask) string {
	verb, isKnown := commandVerbs[ask.Action]
	if !isKnown || inst.Want == nil { // The command may find the block in the files.
		return ""
	}
	cannot := fmt.Sprintf("%s can't %s", inst.Address(), verb)
	switch {
	case inst.Have.Phase == state.Frozen:
		return cannot + " while it is frozen: " + advise.Resolve(inst.Address())
	case inst.Want.State == spec.Shelved && !inst.Recovers && ask.Action != plan.AskStart: // A start edits the state.
		return cannot + ` while it is shelved: apply state = "running" first`
	}
	var trial draft.Draft
	if !refuseCommand(&trial, onceApplied(inst), &ask) {
		return ""
	}
	switch refusal := trial.Errors[0]; {
	case refusal.Code == plan.CodeLocked:
		return cannot + " while it is locked: take `locked` out of its block, and apply that first"
	case refusal.Code == plan.CodePreventDestroy:
		return cannot + " while it is protected: apply lifecycle.prevent_destroy = false first"
	case refusal.Code == plan.CodeUnconfirmed:
		return fmt.Sprintf("%s before its last %s is confirmed: run %s first",
			cannot, inst.Have.Kept.Noun(), advise.Command("confirm %s", inst.Address()))
	case refusal.Code == plan.CodeTransition:
		return fmt.Sprintf(`%s while it is %s: apply state = "running" first`, cannot, inst.Want.State)
	case ask.Action == plan.AskRebuild:
		return refusal.Summary + "; a guest that starts afresh needs a block with another name"
	default:
		return refusal.Summary
	}
}

// RebuildObjection is Objection for a rebuild that would bring a guest up to date. It also objects if a rollout of
// rebuilds is halted, because the guest would get what has failed.
func RebuildObjection(st state.State, inst *fleet.Instance) string {
	objection := Objection(inst, plan.Ask{Action: plan.AskRebuild})
	if objection != "" || inst.Want == nil {
		return objection
	}
	for _, in := range st.Setbacks() {
		block := st.Desired.Index.Instances[in.Address]
		if block != nil && in.Setback.HasHalted() && in.Setback.Action == state.RebuildOrRestore &&
			st.UpdateScope(block) == st.UpdateScope(inst.Want) {
			return fmt.Sprintf("%s shouldn't be rebuilt while its rollout is halted: "+
				"take back or mend the edit that %s failed with", inst.Address(), in.Address)
		}
	}
	return ""
}

// commandVerbs has the commands that Objection knows.
var commandVerbs = map[plan.AskAction]string{
	plan.AskReboot: "be rebooted", plan.AskRebuild: "be rebuilt", plan.AskRestore: "be restored",
	plan.AskStart: "be started", plan.AskMigrate: "be migrated", plan.AskRevert: "be reverted",
	plan.AskSnapshot: "have a snapshot taken",
}

// onceApplied returns a copy of an instance that is in the state which its block wants. One without disks is off.
func onceApplied(inst *fleet.Instance) *fleet.Instance {
	then := &fleet.Instance{Have: inst.Have, Want: inst.Want, Recovers: inst.Recovers,
		Domain: &observed.Domain{Power: fleet.PowerFor(inst.Want.State)}}
	if inst.Recovers {
		then.Domain.Power = observed.PowerOff
	}
	if inst.Have.Rescued() && inst.Want.State != spec.Rescued {
		then.Have = inst.Have.OnItsOwn()
	}
	return then
}

func refuseCommand(out *draft.Draft, inst *fleet.Instance, ask *plan.Ask) bool {
	switch {
	case ask.Action == plan.AskRebuild: // It checks for a rescue itself, after the refusals that last.
		return RefuseRebuild(out, inst)
	case RefuseInRescue(out, inst, ask):
		return true
	case ask.Action == plan.AskReboot:
		return RefuseReboot(out, inst, ask)
	case ask.Action == plan.AskRestore:
		return RefuseRestore(out, inst)
	case ask.Action == plan.AskSnapshot:
		return RefuseObstacle(out, inst, state.CanCopyDisks)
	case RefuseLocked(out, inst, inst.Want.Locked, string(ask.Action)):
		return true
	}
	revertsRebuild := ask.Action == plan.AskRevert && inst.Have.Kept == nil
	return revertsRebuild && (refuseHeldMemory(out, inst, "be reverted") || refuseProtectedRoot(out, inst))
}
