package volume

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/guard"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/spec"
)

// revivalOf returns the backup from which a missing volume of a lost fleet comes back, or nil if it is no such volume.
func (l *Ledger) revivalOf(a spec.Address) (*input.Revival, error) {
	if l.given.Options.RestoreAll == nil || l.given.FormerAt(a) == nil {
		return nil, nil
	}
	return l.given.Revive(l.given.FormerAt(a))
}

// refuseWithoutData refuses to create a volume that would lack the data that a lost fleet's backups have for it.
func (l *Ledger) refuseWithoutData(v *entry) bool {
	if _, err := l.revivalOf(v.want.Address); err != nil {
		guard.ReportNotRevived(l.given, l.draft, v.want.Address, v.want.Source, err)
	} else if !guard.RefuseBlank(l.given, l.draft, v.want.Address, v.want.Source) {
		return false
	}
	v.busy = true // It is reported once.
	return true
}

// reviveUnattached brings back a volume of a lost fleet that no instance of the plan has. If its guest is still to come
// back, it waits for that to determine the host.
func (l *Ledger) reviveUnattached(v *entry) {
	a, pool := v.want.Address, l.declaredPool(v.want)
	awaits := func(in spec.Instance) bool { return in.Attaches(a) && l.given.FormerAt(in.Address) != nil }
	if l.given.FormerAt(a) == nil || !pool.Shared && slices.ContainsFunc(l.given.Spec.Instances, awaits) {
		return
	}
	if h := l.firstHostWithRoom(pool, int64(v.want.Size), newFile); h != nil {
		l.create(v, h)
		return
	}
	guard.ReportNotRestored(l.draft, a, v.want.Source, "no host has room for it in pool "+pool.Dir(),
		"Make room or add a host, and run the command again.")
}

// fillFromBackup makes the job that creates a volume give it the identity and the data that it has in a backup.
func fillFromBackup(j *draft.Job, r *input.Revival, cluster string) {
	d := r.Backup.Disks[slices.IndexFunc(r.Backup.Disks, func(d state.BackupDisk) bool { return d.Volume == r.UUID })]
	j.Op.Volume.Serial, j.Op.Volume.RestoredIn, r.Job.Disk = d.Serial, cluster, d.Name
	j.Op.Kind, j.Op.Backup, j.Op.Reason = state.Restore, r.Job, guard.RevivalReason(r)
	j.Change.Reason, j.Change.Details = j.Op.Reason, slices.Concat(r.Details, j.Change.Details)
}
