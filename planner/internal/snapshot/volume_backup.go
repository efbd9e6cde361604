package snapshot

import (
	"errors"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// backUp plans the backups that a command requests of a volume, or of all volumes of a block.
func (c *volumeCopier) backUp(ask *plan.Ask) (err error) {
	found := false
	for i := range c.given.Spec.Volumes {
		v := &c.given.Spec.Volumes[i]
		if err == nil && (v.Address == ask.Instance || v.Address.Block() == ask.Instance) {
			found, err = true, c.backUpOne(v, draft.AskReason(ask))
		}
	}
	if !found {
		return errors.New("the spec that was applied last has no such volume")
	}
	return err
}

func (c *volumeCopier) backUpOne(want *spec.Volume, reason state.Reason) error {
	v, host, err := c.locate(want.Address)
	if err != nil {
		return err
	}
	if !want.Backup.HasPlace() {
		return errors.New("give it a backup block with a pool or a folder, and apply that first")
	}
	job, err := newBackupJob(c.given.Index, want.Backup, v.Address.Tenant())
	if err != nil {
		return err
	}
	job.Asked = true
	c.out.Add(&draft.Job{From: -1, To: -1, Op: state.Operation{
		Action: state.SnapshotOrBackup, Kind: state.MakeBackup, From: host, Volume: v, Backup: job, Reason: reason,
	}}, &plan.Change{
		Address: v.Address, Name: v.Address.Short(), Action: plan.ActSnapshotOrBackup, From: host, Reason: reason,
		Details: []string{"a backup to " + describePlaces(want.Backup, job)},
	})
	return nil
}

// dueBackups returns the backups of volumes that are due.
func (c *volumeCopier) dueBackups(tt *timetable) (due []*backup) {
	for i := range c.given.Spec.Volumes {
		want := &c.given.Spec.Volumes[i]
		v, exists := c.given.State.Volumes.Get(string(want.Address))
		if !exists || !want.Backup.HasPlace() || !c.given.Owns(v.Address) || c.holds.Has(v.Address) ||
			slices.Contains(c.given.Options.NoBackup, v.Address) {
			continue
		}
		turn := tt.turnOf(v.Address, want.Backup, v.UUID, v.CreatedAt)
		if turn.Next(c.given.Now).After(c.given.Now) || c.isChanged(v) {
			continue
		}
		_, host, err := c.locate(v.Address)
		b := &backup{Turn: turn, want: want.BackupSubject(), have: v.AsInstance(), volume: v, host: host}
		if err != nil {
			b.obstacle = err.Error()
		} else if c.given.State.HostMode(host) == spec.ModeFenced {
			b.obstacle = c.given.HostName(host) + " is fenced"
		}
		b.have.Host, due = host, append(due, b)
	}
	return due
}

// isChanged reports whether the plan has work on a volume or its guest. Its backup is then left to a later plan.
func (c *volumeCopier) isChanged(v *state.Volume) bool {
	isIt := func(d state.Disk) bool { return d.Volume.UUID == v.UUID }
	return slices.ContainsFunc(c.out.Jobs, func(j *draft.Job) bool {
		return j.Op.Volume != nil && j.Op.Volume.UUID == v.UUID || v.Instance != "" && j.Op.Instance == v.Instance ||
			j.Op.Build != nil && slices.ContainsFunc(j.Op.Build.Disks, isIt)
	})
}
