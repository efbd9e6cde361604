package oneoff

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/backup"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/guard"
	"github.com/novaplan/novaplan/planner/internal/inplace"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/internal/restore"
	"github.com/novaplan/novaplan/planner/internal/snapshot"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Answer plans a command for an instance that has a host. For a migration it only sets MoveAsk and MoveReason; package
// relocate finds the host.
func Answer(
	given *input.Given, hosts *fleet.Hosts, updater *inplace.Updater, out *draft.Draft, inst *fleet.Instance,
	ask *plan.Ask,
) {
	if guard.RefuseInRescue(out, inst, ask) {
		return
	}
	switch ask.Action {
	case plan.AskReboot:
		planReboot(given, out, inst, ask)
	case plan.AskStart, plan.AskStop:
		planPower(given, out, inst, ask)
	case plan.AskMigrate:
		requestMigration(hosts, out, inst, ask)
	case plan.AskRebuild:
		if len(given.Desired.Unclear) == 0 {
			updater.RebuildOnRequest(inst, ask)
		}
	case plan.AskConfirm, plan.AskRevert:
		updater.ConfirmOrRevert(inst, ask)
	case plan.AskUndelete:
		if ask.Instance == inst.Address() { // A command for a whole block skips the elements that exist.
			guard.ReportNotInTrash(given, out, inst.Address())
		}
	case plan.AskSnapshot:
		if !guard.RefuseObstacle(out, inst, state.CanCopyDisks) {
			snapshot.TakeOnRequest(given, out, inst, ask)
		}
	case plan.AskBackup:
		backup.OnRequest(given, out, inst, ask)
	case plan.AskRestore:
		restore.OnRequest(given, out, inst, ask)
	}
}

// ReportUndecidable refuses the command, if there is one, for an instance about which nothing can be decided now.
func ReportUndecidable(given *input.Given, holds input.Holds, out *draft.Draft, inst *fleet.Instance) {
	ask := given.AskFor(inst.Address())
	if ask == nil || inst.Have.Phase == state.Frozen { // A frozen instance is reported already.
		return
	}
	m := plan.Message{Code: plan.CodeTransition, Address: inst.Address(), Source: inst.Source(),
		Summary: fmt.Sprintf("%s: no %s now, it %s",
			inst.Address(), ask.Action, guard.DescribeUndecidable(given, holds, out, inst))}
	jobs := out.JobsOf(inst.Address())
	if slices.ContainsFunc(jobs, func(j *draft.Job) bool { return j.Approved && j.Noun() == string(ask.Action) }) {
		m.Detail = []string{fmt.Sprintf("This plan resumes that one. Afterwards, repeat the command only if you "+
			"want a second %s.", ask.Action)}
	} else if slices.ContainsFunc(jobs, func(j *draft.Job) bool { return j.Approved }) {
		m.Detail = []string{"`novaplan apply` resumes the approved operation, or withdraws it if it is obsolete."}
	} else if h := inst.Host; ask.Action == plan.AskRestore && h != nil && h.Spec != nil && !h.Reachable &&
		h.Mode() != spec.ModeFenced && !h.Observed.HasSpoken() {
		restore := advise.Command("restore %s", inst.Address())
		if ask.Replica {
			restore = advise.Command("restore -replica %s", inst.Address())
		}
		m.Detail = []string{
			fmt.Sprintf("The guest may still run there. If %s is lost, make sure that it is off,", h.Name()),
			"write mode = \"fenced\" in its block, and run `novaplan apply`.",
			h.OfferFence(given.State),
			guard.AdviseRestoreElsewhere(inst, "Then "+restore+" brings it back on another host."),
		}
	}
	out.Fail(m)
}

// planReboot plans to restart a running guest.
func planReboot(given *input.Given, out *draft.Draft, inst *fleet.Instance, ask *plan.Ask) {
	if guard.RefuseReboot(out, inst, ask) {
		return
	}
	firmware := given.State.KeptFirmware(inst.Have.UUID, state.FirmwareAside, ask.Name)
	if ask.Name != "" && firmware == nil {
		guard.ReportUnknownFirmware(given, out, inst.Have, ask.Name)
		return
	}
	j := out.Act(inst, state.Reboot, plan.ActReboot, draft.AskReason(ask))
	j.Op.Kind = state.Soft
	if ask.Hard {
		j.Op.Kind, j.Change.Details = state.Hard, []string{"hard: its power is cut"}
	}
	if firmware != nil {
		j.Op.Firmware = ask.Name
		j.Change.Details = append(j.Change.Details, fmt.Sprintf("with the %s read on %s; what it has now is set aside",
			firmware.Noun(), phrase.Time(firmware.At)))
	}
	j.Change.Kind = j.Op.Kind
}

// requestMigration marks an instance for a move although nothing is wrong with its host.
func requestMigration(hosts *fleet.Hosts, out *draft.Draft, inst *fleet.Instance, ask *plan.Ask) {
	if ask.Cold && inst.Domain.Power == observed.PowerPaused { // A paused guest cannot react to a shutdown request.
		guard.ReportWrongPower(out, inst, "be migrated cold", "running or stopped")
		return
	}
	to := hosts.Lookup(ask.Host)
	if to == inst.Host {
		out.Warn(plan.Message{
			Code: plan.CodeTransition, Address: inst.Address(),
			Summary: fmt.Sprintf("%s is on %s already", inst.Address(), inst.Host.Name()),
		})
		return
	}
	if ask.Host != "" && to == nil {
		out.Fail(plan.Message{Code: plan.CodeNoValidHost, Address: inst.Address(), Blocks: true,
			Summary: fmt.Sprintf("%s can't migrate to %s: there is no such host", inst.Address(), ask.Host)})
		return
	}
	at := *ask
	if to != nil {
		at.Host = to.Address()
	}
	inst.MoveAsk, inst.MoveReason = &at, draft.AskReason(ask)
}
