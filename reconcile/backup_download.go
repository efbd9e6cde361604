package reconcile

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/backup"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/reconcile/transfer"
)

// openBackup returns the files of a disk of a backup, the newest first.
func (c *Controller) openBackup(ctx context.Context, d disk.Readout) ([]transfer.StoredFile, error) {
	st := c.rec.State()
	chain, flaw := st.Chain(d.Backup)
	if flaw != "" {
		return nil, &state.Refusal{Code: state.Invalid, Message: flaw + "; `novaplan backup list` shows the other backups"}
	}
	n := slices.IndexFunc(d.Backup.Disks, func(of state.BackupDisk) bool { return of.Name == d.Disk })
	if n < 0 {
		return nil, fmt.Errorf("%s has no disk %q", d.Backup.ID, d.Disk)
	}
	access := backup.Access{Spec: st.Whole(), Unseal: c.unseal, Folders: c.opts.Backups}
	opened := map[state.BackupStore]backup.Store{} // Each client of a bucket keeps its own connections.
	return operation.StoredFiles(chain, d.Backup.Disks[n], func(b *state.Backup) (backup.Store, error) {
		var failed error
		for _, where := range b.Places() { // An off-site copy stands in for a place that is lost.
			var err error
			if opened[where] == nil {
				opened[where], err = c.openStore(ctx, access, where)
			}
			if err == nil {
				_, err = backup.ReadManifest(ctx, opened[where], b.ID)
			}
			if err == nil {
				return opened[where], nil
			}
			failed = errors.Join(failed, fmt.Errorf("%s in %s: %w", b.ID, where, err))
		}
		return nil, failed
	})
}

// openStore opens a store of backups for reading.
func (c *Controller) openStore(ctx context.Context, a backup.Access, where state.BackupStore) (backup.Store, error) {
	var store backup.Store
	var err error
	switch {
	case where.Bucket != "":
		store, err = a.OpenBucket(where.Bucket)
	case where.Folder != "":
		store, err = a.Folders.Open(where.Folder, false)
	default:
		pool := disk.HostPool(where.Subpool())
		for _, address := range c.fleet.HostsReaching(c.rec.State(), where.Host, where.Pool) {
			var h hypervisor.Host
			if h, err = c.hosts.Host(ctx, address); err == nil {
				_, err = h.EnsurePool(ctx, pool)
			}
			if err == nil {
				return a.WithKey(backup.InPool(h, pool), where.Key), nil
			}
		}
	}
	if err != nil {
		return nil, err
	}
	return a.WithKey(backup.Within(store, where.Dir), where.Key), nil
}
