package inplace

import (
	"fmt"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/guard"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// ExpireResize confirms or reverts an unconfirmed resize whose window has ended, as the instance's block specifies. It
// returns true if nothing more may be planned for the instance.
func (u *Updater) ExpireResize(inst *fleet.Instance) bool {
	end, at := EndOfWindow(inst.Want, inst.Have)
	source := inst.Have.KeptSource()
	hasLeft := source != nil && u.given.Index.Hosts[source.Host] == nil
	if inst.Have.Kept == nil || at.After(u.given.Now) && !hasLeft ||
		u.given.LeavesAt(inst.Address(), plan.ReasonWindow) {
		return false
	}
	reason := state.Reason{Code: plan.ReasonWindow, Message: "neither confirmed nor reverted by " + phrase.Time(at)}
	if !inst.Want.KeepsOld() {
		reason.Message = "its block no longer asks for confirmation"
	} else if hasLeft {
		reason.Message = "the host that it came from has left the spec"
	}
	if obstacle := expiryObstacle(inst, end); obstacle != "" {
		u.draft.WarnUnreached(plan.Message{Code: plan.CodeUnconfirmed, Address: inst.Address(), Source: inst.Source(),
			Summary: fmt.Sprintf("the last %s of %s isn't %sed by itself while it is %s",
				inst.Have.Kept.Noun(), inst.Address(), end, obstacle)})
		return false
	}
	if end == spec.RevertResize {
		u.revertResize(inst, reason)
		return true
	}
	u.confirmResize(inst, reason)
	return !inst.Have.Pool.Shared && u.mustLeaveHost(inst) &&
		guard.RefuseUnconfirmed(u.draft, inst, "leave "+inst.Host.Name())
}

// EndOfWindow returns how and when an unconfirmed resize ends by itself, or "" if the instance has none.
func EndOfWindow(want *spec.Instance, have *state.Instance) (end spec.ResizeEnd, at time.Time) {
	switch {
	case have.Kept == nil:
		return "", time.Time{}
	case !want.KeepsOld():
		return spec.ConfirmResize, have.Kept.At
	case have.Kept.Source != nil: // As in Nova, a migration is never reverted unasked.
		return spec.ConfirmResize, have.Kept.At.Add(want.Resize.Window)
	}
	return want.Resize.OnExpiry, have.Kept.At.Add(want.Resize.Window)
}

// mustLeaveHost reports whether an instance is misplaced or on a draining host.
func (u *Updater) mustLeaveHost(inst *fleet.Instance) bool {
	_, misplaced := u.picker.Misplaced(inst)
	return misplaced || u.hosts.IsDraining(inst.Have.Host)
}

// expiryObstacle names the state that keeps an expired resize from ending, or returns "". Other changes to the instance
// go ahead, since they may remove the obstacle.
func expiryObstacle(inst *fleet.Instance, end spec.ResizeEnd) string {
	switch {
	case inst.Want.Locked != "":
		return "locked (" + inst.Want.Locked + ")"
	case end == spec.RevertResize && inst.Domain != nil &&
		(inst.Domain.Power == observed.PowerPaused || inst.Domain.Power == observed.PowerSaved):
		return fleet.PowerName(inst.Domain.Power)
	}
	return ""
}

// ConfirmOrRevert plans a confirm or revert command. A revert applies to a rebuild if it names a disk or no resize is
// unconfirmed.
func (u *Updater) ConfirmOrRevert(inst *fleet.Instance, ask *plan.Ask) {
	o := u.given.ObjectOf(inst.Address())
	ofClient := o != nil && o.Change != nil && o.Change.Ask != "" // A client means the resize that it has seen.
	switch {
	case ask.Action == plan.AskRevert && (inst.Have.Kept == nil || ask.Name != "") && !ofClient:
		u.revertRebuild(inst, ask)
	case inst.Have.Kept == nil:
		u.draft.Fail(plan.Message{Code: plan.CodeTransition, Address: inst.Address(), Source: inst.Source(),
			Summary: fmt.Sprintf("%s has no resize to %s", inst.Address(), ask.Action),
			Detail: []string{
				`Only resizes and cold migrations of an instance with resize { confirm = "manual" } can be confirmed.`,
			}})
	case guard.RefuseLocked(u.draft, inst, inst.Want.Locked, "to "+string(ask.Action)+" its "+inst.Have.Kept.Noun()):
	case ask.Action == plan.AskConfirm:
		u.confirmResize(inst, draft.AskReason(ask))
	case inst.Have.Kept.Source != nil:
		u.revertMigration(inst, draft.AskReason(ask))
	default:
		u.revertResize(inst, draft.AskReason(ask))
	}
}

// confirmResize plans to move the disk copies from before a resize to the trash.
func (u *Updater) confirmResize(inst *fleet.Instance, reason state.Reason) {
	j := u.draft.Act(inst, state.Confirm, plan.ActConfirm, reason)
	j.Change.Details = []string{
		fmt.Sprintf("copies of its disks from before go to the trash for %s",
			phrase.Duration(inst.Have.TrashRetention)),
	}
	if source := inst.Have.KeptSource(); source != nil {
		if len(source.Disks) == 0 {
			j.Change.Details = nil
		}
		j.Change.Details = append(j.Change.Details, "its room on "+u.given.HostName(source.Host)+" is freed")
		j.Change.Facts.Migration = true
	}
}

// revertResize plans to return an instance to its size and disks from before a resize.
func (u *Updater) revertResize(inst *fleet.Instance, reason state.Reason) {
	if !inst.IsRunningOrStopped() {
		guard.ReportWrongPower(u.draft, inst, "go back to what it was before its resize", "running or stopped")
		return
	}
	j := u.draft.Act(inst, state.Revert, plan.ActRevert, reason)
	j.Change.Interrupts = inst.Domain.Power == observed.PowerRunning
	before := inst.Have.BeforeResize()
	j.Change.Attributes = u.diffSizes(inst.Have, before.Nominal(), before.Assignment.Asked(), before.Flavor)
	j.Change.Details = []string{fmt.Sprintf("its disks are again as on %s; what they hold now goes to the trash for %s",
		phrase.Time(inst.Have.Kept.At), phrase.Duration(inst.Have.TrashRetention))}
	if inst.Have.IsVolumeBacked() {
		if len(inst.Have.Kept.Disks) == 0 {
			j.Change.Details = nil
		}
		j.Change.Details = append(j.Change.Details, "its boot volume keeps what it holds now")
	}
}

// warnResizeReverted warns and returns true if the wanted size is one whose resize was reverted.
func (u *Updater) warnResizeReverted(inst *fleet.Instance) bool {
	if inst.Have.Reverted == nil || !inst.Have.IsSizeOf(*inst.Have.Reverted, u.given.Index.Flavors[inst.Want.Flavor]) {
		return false
	}
	write := fmt.Sprintf("Write flavor = %s into its block.", inst.Have.Flavor)
	switch {
	case inst.Have.Flavor.IsDerived():
		write = fmt.Sprintf("Write %s into its block.", strings.Join(draft.SizeArguments(inst.Have.Nominal()), ", "))
		if !u.given.Index.IsOwnResize(inst.Have.Flavor, inst.Want.Flavor) { // The record doesn't name that flavor.
			write += " Also put back its flavor as it was before the resize, or remove flavor if it had none."
		}
	case inst.Want.Flavor.IsDerived():
		write = fmt.Sprintf("Write flavor = %s into its block, without vcpus, ram and disk.", inst.Have.Flavor)
	case inst.Have.Flavor == inst.Want.Flavor:
		write = fmt.Sprintf("Take back what was changed of %s.", inst.Want.Flavor)
	}
	u.draft.WarnUnreached(plan.Message{Code: plan.CodeReverted, Address: inst.Address(), Source: inst.Source(),
		Summary: fmt.Sprintf("%s keeps the size of %s: its resize to %s was reverted",
			inst.Address(), inst.Have.Flavor.Short(), inst.Want.Flavor.Short()),
		Detail: []string{
			fmt.Sprintf("%s A resize to %s can be applied again after that.", write, inst.Want.Flavor.Short()),
		}})
	return true
}
