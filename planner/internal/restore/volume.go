package restore

import (
	"errors"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/internal/volume"
	"github.com/novaplan/novaplan/planner/plan"
)

// volumeRestorer finds the source for the restore of a volume.
type volumeRestorer struct {
	given   *input.Given
	volumes *volume.Ledger
	out     *draft.Draft
}

// VolumeOnRequest plans to give an unattached volume the content of a snapshot or a backup, or that from before a
// restore. An attached one is restored with its instance.
func VolumeOnRequest(given *input.Given, volumes *volume.Ledger, out *draft.Draft, ask *plan.Ask) error {
	r := &volumeRestorer{given, volumes, out}
	if ask.Action == plan.AskRestore && (ask.Snapshot == "" || state.IsInTrash(ask.Snapshot)) {
		volumes.CreateUnattached(ask.Instance)
	}
	v, host, err := volumes.Locate(ask.Instance)
	if err != nil {
		return err
	}
	find := r.findBackup
	if ask.Action == plan.AskRevert {
		find = r.findReplaced
	} else if ask.Snapshot != "" {
		find = r.findSnapshot
	}
	job, from, err := find(v, ask)
	switch want := given.Index.Volumes[v.Address]; {
	case err != nil:
		return err
	case want == nil:
		return errors.New("it is not in the spec: apply its block first")
	case want.Lifecycle.PreventDestroy:
		return errors.New("it has prevent_destroy: apply lifecycle.prevent_destroy = false first")
	case slices.ContainsFunc(out.JobsOf(v.Address), func(j *draft.Job) bool { return !j.Op.IsScheduledCopy() }):
		return errors.New("an operation is still under way on it: `novaplan apply` finishes that")
	}
	j := &draft.Job{From: -1, To: -1, Op: state.Operation{
		Action: state.RestoreVolume, From: host, To: host, Volume: v, Reason: draft.AskReason(ask), Backup: job,
	}}
	isEmpty := isEmptyVolume(given.State, v)
	if create := out.FindJob(state.CreateVolume, v.Address); create != nil {
		j.WaitFor(create)
		isEmpty = create.Op.Kind == ""
	}
	job.Fills = isEmpty && given.State.RecordsFills()
	if s := job.Snapshot; s != nil && slices.ContainsFunc(s.Parts, func(p state.SnapshotPart) bool {
		return given.State.GoesBackTo(&j.Op, p)
	}) {
		from += "; nothing is copied"
	}
	change := &plan.Change{
		Address: v.Address, Name: v.Address.Short(), Action: plan.ActRestoreBackup, From: host, Reason: j.Op.Reason,
		Details: []string{fmt.Sprintf("as of %s, from %s", phrase.Time(given.State.SourceOf(job).At), from)},
		Facts:   plan.Facts{Fills: isEmpty},
	}
	if !change.Facts.Fills {
		change.Details = append(change.Details, "what is replaced goes to the trash for "+phrase.Duration(v.TrashRetention))
	}
	out.Track(v.Address, out.Add(j, change))
	return nil
}

func (r *volumeRestorer) findSnapshot(v *state.Volume, ask *plan.Ask) (job *state.BackupJob, from string, err error) {
	s, part, err := input.RestoredPart(r.given.State, v, ask)
	if err != nil {
		return nil, "", err
	}
	return &state.BackupJob{Snapshot: s, Disk: part.Of.Name}, string(s.Address), r.volumes.CheckPart(s, part, v)
}

func (r *volumeRestorer) findBackup(v *state.Volume, ask *plan.Ask) (job *state.BackupJob, from string, err error) {
	source, err := input.RestoredBackup(r.given.State, v, ask)
	if err != nil {
		return nil, "", err
	}
	b := source.Backup
	if len(source.Notes) > 0 {
		r.out.Warn(plan.Message{Code: plan.CodeTransition, Address: v.Address, Detail: source.Notes,
			Summary: fmt.Sprintf("%s has other backups than %s; -backup chooses one", v.Address, b.ID)})
	}
	from = fmt.Sprintf("%s in %s", b.ID, b.StoreNear(source.Store))
	if origin := r.given.State.OriginOf(b); origin != nil || source.Disk.Volume != v.UUID {
		from += fmt.Sprintf(", a backup of %s of %s", source.Disk.Name, origin)
	}
	return &state.BackupJob{IDs: []string{b.ID}, Disk: source.Disk.Name, Store: source.Store}, from,
		volume.CheckFits(source.Disk, v)
}

// findReplaced chooses the file that the volume had before its last restore or revert, or before the named one.
func (r *volumeRestorer) findReplaced(v *state.Volume, ask *plan.Ask) (job *state.BackupJob, from string, err error) {
	var last *state.Trash
	for _, t := range r.given.State.Trash.All() {
		if t.RestoredOver == v.UUID && !t.Over(r.given.Now) && !t.Doubted &&
			(ask.Name == "" || ask.Name == t.Name() || ask.Name == t.ID) &&
			(last == nil || input.TrashedLater(t, last)) {
			last = t
		}
	}
	switch {
	case v.Instance != "" && last != nil:
		return nil, "", fmt.Errorf("%s has it: remove that attach block, and apply", v.Instance)
	case v.Instance != "":
		return nil, "", fmt.Errorf("it goes back with its guest: %s", advise.Command("revert %s", v.Instance))
	case last == nil:
		return nil, "", errors.New("the trash has no such file that a restore took from it; see `novaplan trash list`")
	}
	s := last.AsSnapshot(v)
	return &state.BackupJob{Snapshot: s, Disk: s.Parts[0].Of.Name}, "its file in the trash, which is copied",
		r.volumes.CheckPart(s, s.Parts[0], v)
}
