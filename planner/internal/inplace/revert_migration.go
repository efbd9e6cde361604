package inplace

import (
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/guard"
	"github.com/novaplan/novaplan/planner/plan"
)

// revertMigration plans to return an instance to the room and the disks that its last migration has kept.
func (u *Updater) revertMigration(inst *fleet.Instance, reason state.Reason) {
	have, source := inst.Have, inst.Have.Kept.Source
	op := state.Operation{
		Action: state.Migrate, Kind: state.Cold, Reverts: true, Instance: inst.Address(), From: have.Host,
		To: source.Host, Reason: reason, Assignment: source.Assignment,
	}
	if inst.IsLostWithHost() {
		op.Kind = state.Evacuate
	} else if !inst.IsRunningOrStopped() {
		guard.ReportWrongPower(u.draft, inst, "go back to where it was before its migration", "running or stopped")
		return
	}
	if why := u.revertObstacle(inst, &op); why != "" {
		u.draft.Fail(plan.Message{Code: plan.CodeTransition, Address: inst.Address(), Source: inst.Source(),
			Summary: fmt.Sprintf("the migration of %s can't be reverted now: %s", inst.Address(), why)})
		return
	}
	j := u.draft.Act(inst, state.Migrate, plan.ActRevert, reason)
	j.Change.To, j.Change.Kind, op.Phase = op.To, op.Kind, state.Pending
	j.Change.Interrupts = inst.Domain != nil && inst.Domain.Power.Active()
	if j.Change.Interrupts {
		op.Block = u.given.State.UpdateScope(inst.Want)
	}
	j.Op, j.From, j.To = op, inst.Host.Ordinal, u.hosts.Ordinal(op.To)
	j.Arrive(u.future)
	u.future.Remove(j.From, j.Occupant)

	j.Change.Details = []string{"its disks keep what they hold now"}
	if len(source.Disks) > 0 {
		j.Change.Details[0] = fmt.Sprintf("its disks are again as on %s; what they hold now goes to the trash for %s",
			phrase.Time(have.Kept.At), phrase.Duration(have.TrashRetention))
		if len(have.AttachedVolumes()) > 0 {
			j.Change.Details = append(j.Change.Details, "its volumes keep what they hold now")
		}
	}
	if op.Kind == state.Evacuate && guard.FindSavedFirmware(u.given, have).LacksTPM {
		j.Change.Details = append(j.Change.Details, "its TPM loses the keys that it got since the migration")
	}
}

// revertObstacle returns why op can't take an instance back to its kept source, or "".
func (u *Updater) revertObstacle(inst *fleet.Instance, op *state.Operation) string {
	if refused := u.given.State.CheckRevert(op); refused != nil {
		return refused.Message
	}
	switch to, carried := u.hosts.Get(op.To), u.volumes.Carried(inst.Have); {
	case !to.Reachable:
		return to.Name() + " can't be looked at"
	case op.Kind == state.Evacuate && len(carried) > 0:
		return fmt.Sprintf("%s is on the fenced host %s", carried[0].Address, inst.Host.Name())
	case op.Kind == state.Evacuate && guard.FindSavedFirmware(u.given, inst.Have).LacksTPM && !inst.Want.GivesUpTPM() &&
		(len(inst.Have.Kept.Source.Disks) == 0 || inst.Have.IsVolumeBacked()): // The older state may not unlock them.
		return fmt.Sprintf("its disks would stay as they are, but the state of its TPM is on the fenced host %s",
			inst.Host.Name())
	}
	return ""
}
