package backup

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/guard"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// backupJobOf returns the job that backs up an instance. On failure it adds an error.
func backupJobOf(given *input.Given, out *draft.Draft, in *spec.Instance, have *state.Instance) (*state.BackupJob, bool) {
	job, err := newBackupJob(given.Index, in.Backup, in.Address.Tenant())
	if err != nil {
		out.Fail(plan.Message{Code: plan.CodeUnsupported, Address: in.Address, Source: in.Source,
			Summary: fmt.Sprintf("%s can't be backed up: %s", in.Address, err)})
		return nil, false
	}
	for _, d := range have.AttachedVolumes() {
		if given.IsLeftOutOfBackups(d) && d.Volume.Address != in.Address {
			job.Without = append(job.Without, d.Volume.UUID)
		}
	}
	return job, true
}

func describeCopy(want *spec.Instance, have *state.Instance, job *state.BackupJob) string {
	text := phrase.Count(len(have.BackedUpDisks())-len(job.Without), "disk", "disks") + " to " + describePlaces(want.Backup, job)
	if lacked := have.UncopiedDevices(); lacked != "" {
		text += ", without " + lacked
	}
	for _, d := range have.AttachedVolumes() {
		if slices.Contains(job.Without, d.Volume.UUID) {
			text += ", without " + string(d.Volume.Address.Local())
		}
	}
	return text
}

// OnRequest plans the backup that a one-off command requests.
func OnRequest(given *input.Given, out *draft.Draft, inst *fleet.Instance, ask *plan.Ask) {
	if !inst.Want.Backup.HasPlace() {
		out.Fail(plan.Message{Code: plan.CodeUnsupported, Address: inst.Address(), Source: inst.Source(), Blocks: true,
			Summary: fmt.Sprintf("%s has no place for backups", inst.Address()),
			Detail: []string{
				"Give it a backup block with a pool or a folder and without enabled = false, and apply that first:",
				"  backup {", `    interval = "24h"`, `    folder   = "backups"`, "  }",
				guard.Advise(inst, plan.Ask{Action: plan.AskSnapshot},
					advise.Command("snapshot %s", inst.Address())+" keeps its disks as they are now, in their own pools."),
			}})
		return
	}
	if inst.Domain == nil {
		guard.ReportWrongPower(out, inst, "be backed up", "there")
		return
	}
	if job, ok := backupJobOf(given, out, inst.Want, inst.Have); ok && !guard.RefuseObstacle(out, inst, state.CanCopyDisks) {
		job.Asked = true
		j := out.Perform(inst, state.BackupOperation(job, draft.AskReason(ask)), plan.ActSnapshotOrBackup)
		j.Change.Details = []string{"a backup of " + describeCopy(inst.Want, inst.Have, job)}
		j.Change.Details = append(j.Change.Details, describePushedOut(given, inst.Have, inst.Want.Backup, job)...)
	}
}
