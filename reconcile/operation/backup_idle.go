package operation

import (
	"context"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/backup"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// idleDisks tells whether a scheduled backup of a guest that is off repeats the backup before. The zero value says no.
type idleDisks struct {
	before  *state.Backup
	changes map[string]int64 // since then, as far as bitmaps tell
}

// findIdleDisks must precede the copy, which drops the bitmaps that it asks about.
func (r *Runner) findIdleDisks(ctx context.Context, b *state.Backup) (idle idleDisks, err error) {
	all := r.env.Record.State().BackupsOf(b.UUID)
	if b.Running || b.Asked || len(all) == 0 || len(all[0].Disks) != len(b.Disks) || !all[0].Store.Same(b.Store) {
		return idle, nil
	}
	var copies []hypervisor.DiskCopy
	for n := range b.Disks {
		copies = append(copies, r.diskCopy(b, all[0], n))
	}
	h, err := r.claimedHost(ctx, r.inst.Host)
	if err == nil {
		idle.before = all[0]
		idle.changes, err = h.MeasureChanges(ctx, r.diskOwner(), copies)
	}
	return idle, err
}

// areAll reports whether each disk of the finished backup is known to equal that of the one before.
func (idle idleDisks) areAll(b *state.Backup) bool {
	for n, d := range b.Disks {
		base, ok := b.BaseOf(n, idle.before)
		if !ok {
			return false
		}
		was := idle.before.PartsOf(slices.IndexFunc(idle.before.Disks, func(o state.BackupDisk) bool { return o.Path == base.Path }))
		bytes, isMeasured := idle.changes[d.Path]
		switch {
		case isMeasured && bytes == 0, d.Incremental && b.Parent == idle.before.ID && backup.HasNoClusters(b.PartsOf(n)):
		case d.Incremental, base.Incremental,
			!slices.EqualFunc(b.PartsOf(n), was, func(p, o state.BackupPart) bool { return p.Digest == o.Digest }):
			return false
		}
	}
	return true
}
