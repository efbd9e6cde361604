package backup

import (
	"errors"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/internal/volume"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// VolumeOnRequest plans the backups that a command requests of a volume, or of all volumes of a block.
func VolumeOnRequest(given *input.Given, volumes *volume.Ledger, out *draft.Draft, ask *plan.Ask) (err error) {
	found := false
	for i := range given.Spec.Volumes {
		v := &given.Spec.Volumes[i]
		if err == nil && (v.Address == ask.Instance || v.Address.Block() == ask.Instance) {
			found, err = true, backUpVolume(given, volumes, out, v, ask)
		}
	}
	if !found {
		return errors.New("the spec that was applied last has no such volume")
	}
	return err
}

func backUpVolume(
	given *input.Given, volumes *volume.Ledger, out *draft.Draft, want *spec.Volume, ask *plan.Ask,
) error {
	v, host, err := volumes.Locate(want.Address)
	if err != nil {
		return err
	}
	if !want.Backup.HasPlace() {
		return errors.New("give it a backup block with a pool or a folder, and apply that first")
	}
	job, err := newBackupJob(given.Index, want.Backup, v.Address.Tenant())
	if err != nil {
		return err
	}
	job.Asked = true
	op := state.BackupOperation(job, draft.AskReason(ask))
	op.Volume, op.From = v, host
	out.Add(&draft.Job{Op: op, From: -1, To: -1}, &plan.Change{
		Address: v.Address, Name: v.Address.Short(), Action: plan.ActSnapshotOrBackup, From: host, Reason: op.Reason,
		Details: append([]string{"a backup to " + describePlaces(want.Backup, job)},
			describePushedOut(given, v.AsInstance(), want.Backup, job)...),
	})
	return nil
}

// dueForVolumes returns the backups of volumes that are due.
func dueForVolumes(
	given *input.Given, holds input.Holds, volumes *volume.Ledger, out *draft.Draft, tt *timetable,
) (due []*dueCopy) {
	for i := range given.Spec.Volumes {
		want := &given.Spec.Volumes[i]
		v, exists := given.State.Volumes.Get(string(want.Address))
		if !exists || !want.Backup.HasPlace() || !given.Owns(v.Address) || holds.Has(v.Address) ||
			slices.Contains(given.Options.NoBackup, v.Address) {
			continue
		}
		turn := tt.turnOf(v.Address, want.Backup, v.UUID, v.CreatedAt)
		if turn.Next(given.Now).After(given.Now) || isChanged(out, v) {
			continue
		}
		_, host, err := volumes.Locate(v.Address)
		b := &dueCopy{Turn: turn, want: want.BackupSubject(), have: v.AsInstance(), volume: v, host: host}
		if err != nil {
			b.obstacle = err.Error()
		} else if given.State.HostMode(host) == spec.ModeFenced {
			b.obstacle = given.HostName(host) + " is fenced"
		}
		b.have.Host, due = host, append(due, b)
	}
	return due
}

// isChanged reports whether the plan has work on a volume or its guest. Its backup is then left to a later plan.
func isChanged(out *draft.Draft, v *state.Volume) bool {
	isIt := func(d state.Disk) bool { return d.Volume.UUID == v.UUID }
	return slices.ContainsFunc(out.Jobs, func(j *draft.Job) bool {
		return j.Op.Volume != nil && j.Op.Volume.UUID == v.UUID || v.Instance != "" && j.Op.Instance == v.Instance ||
			j.Op.Build != nil && slices.ContainsFunc(j.Op.Build.Disks, isIt)
	})
}
