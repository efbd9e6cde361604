package snapshot

import (
	"errors"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
)

// restore plans to give an unattached volume the content of a snapshot or a backup, or that from before a restore. An
// attached one is restored with its instance.
func (c *volumeCopier) restore(ask *plan.Ask) error {
	if ask.Action == plan.AskRestore && (ask.Snapshot == "" || state.IsInTrash(ask.Snapshot)) {
		c.volumes.CreateUnattached(ask.Instance)
	}
	v, host, err := c.locate(ask.Instance)
	if err != nil {
		return err
	}
	find := c.findBackup
	if ask.Action == plan.AskRevert {
		find = c.findReplaced
	} else if ask.Snapshot != "" {
		find = c.findSnapshot
	}
	job, from, err := find(v, ask)
	switch want := c.given.Index.Volumes[v.Address]; {
	case err != nil:
		return err
	case want == nil:
		return errors.New("it is not in the spec: apply its block first")
	case want.Lifecycle.PreventDestroy:
		return errors.New("it has prevent_destroy: apply lifecycle.prevent_destroy = false first")
	case slices.ContainsFunc(c.out.JobsOf(v.Address), func(j *draft.Job) bool { return !j.Op.IsScheduledCopy() }):
		return errors.New("an operation is still under way on it: `novaplan apply` finishes that")
	}
	j := &draft.Job{From: -1, To: -1, Op: state.Operation{
		Action: state.RestoreVolume, From: host, To: host, Volume: v, Reason: draft.AskReason(ask), Backup: job,
	}}
	if create := findJob(c.out, state.CreateVolume, v.Address); create != nil {
		j.WaitFor(create)
	}
	c.out.Track(v.Address, c.out.Add(j, &plan.Change{
		Address: v.Address, Name: v.Address.Short(), Action: plan.ActRestoreBackup, From: host, Reason: j.Op.Reason,
		Details: []string{
			fmt.Sprintf("as of %s, from %s", phrase.Time(c.given.State.SourceOf(job).At), from),
			"what is replaced goes to the trash for " + phrase.Duration(v.TrashRetention),
		},
	}))
	return nil
}

func (c *volumeCopier) findSnapshot(v *state.Volume, ask *plan.Ask) (job *state.BackupJob, from string, err error) {
	s, part, err := input.RestoredPart(c.given.State, v, ask)
	if err != nil {
		return nil, "", err
	}
	return &state.BackupJob{Snapshot: s, Disk: part.Of.Name}, string(s.Address), c.checkPart(s, part, v)
}

func (c *volumeCopier) findBackup(v *state.Volume, ask *plan.Ask) (job *state.BackupJob, from string, err error) {
	source, err := input.RestoredBackup(c.given.State, v, ask)
	if err != nil {
		return nil, "", err
	}
	b := source.Backup
	if len(source.Notes) > 0 {
		c.out.Warn(plan.Message{Code: plan.CodeTransition, Address: v.Address, Detail: source.Notes,
			Summary: fmt.Sprintf("%s has other backups than %s; -backup chooses one", v.Address, b.ID)})
	}
	from = fmt.Sprintf("%s in %s", b.ID, b.StoreNear(source.Store))
	if origin := c.given.State.OriginOf(b); origin != nil || source.Disk.Volume != v.UUID {
		from += fmt.Sprintf(", a backup of %s of %s", source.Disk.Name, origin)
	}
	return &state.BackupJob{IDs: []string{b.ID}, Disk: source.Disk.Name, Store: source.Store}, from,
		checkFits(source.Disk, v)
}

// findReplaced chooses the file that the volume had before its last restore or revert, or before the named one.
func (c *volumeCopier) findReplaced(v *state.Volume, ask *plan.Ask) (job *state.BackupJob, from string, err error) {
	var last *state.Trash
	for _, t := range c.given.State.Trash.All() {
		if t.RestoredOver == v.UUID && !t.Over(c.given.Now) && !t.Doubted &&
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
		c.checkPart(s, s.Parts[0], v)
}

func checkFits(d state.BackupDisk, into *state.Volume) error {
	if !d.FitsVolume(into) {
		return fmt.Errorf(`it has %d MiB, and its source needs size = "%dMiB"`, into.Bytes>>20, (d.Bytes+1<<20-1)>>20)
	}
	return nil
}
