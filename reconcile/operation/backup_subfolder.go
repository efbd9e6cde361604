package operation

import (
	"context"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/backup"
	"github.com/novaplan/novaplan/reconcile/operation/journal"
)

// prepareStore makes a missing folder, and fails early for a folder or a bucket that can't be opened. Opening a pool
// would scan its top.
func (r *Runner) prepareStore(ctx context.Context) error {
	if r.backupStore().InPool() {
		return nil
	}
	_, err := r.openStore(ctx, r.backupStore(), true)
	return err
}

// enterSubfolder chooses and commits the subfolder of a new backup, and opens it. A chain never spans folders, and a
// new chain in a pool goes into its guest's own. It returns the parent that b keeps, or nil.
func (r *Runner) enterSubfolder(ctx context.Context, b, parent *state.Backup) (backup.Store, *state.Backup, error) {
	if b.Store.InPool() && parent != nil && parent.Store.Dir == "" && backup.IsAlwaysFull(r.env.Record.State(), b.UUID) {
		parent, _ = r.noParent(b, state.FullPlace)
	}
	if parent != nil {
		b.Store.Dir = parent.Store.Dir
	} else if b.Store.InPool() {
		b.Store.Dir = backup.SubfolderFor(b)
	}
	if b.Store.Dir != "" {
		if err := r.commitStep(ctx, journal.SubfolderStep(b.ID)+b.Store.Dir); err != nil {
			return nil, nil, err
		}
	}
	store, err := r.openStore(ctx, b.Store, true)
	return store, parent, err
}
