package operation

import (
	"context"
	"fmt"
	"io"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/backup"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor/timed"
)

// openStore opens a store of backups, to write to it or only to read. It encrypts and decrypts if where has a key.
func (r *Runner) openStore(ctx context.Context, where state.BackupStore, write bool) (backup.Store, error) {
	store, err := r.openFiles(ctx, where, write)
	return tending{r}.Access().WithKey(store, where.Key), err
}

// openFiles is openStore for the files as they are. A shared pool is reached through the instance's host, or else any
// that answers.
func (r *Runner) openFiles(ctx context.Context, where state.BackupStore, write bool) (backup.Store, error) {
	if where.Bucket != "" {
		store, err := tending{r}.Access().OpenBucket(where.Bucket)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
		}
		return abortableStore{backup.Within(store, where.Dir), r.backupBandwidth}, nil
	}
	if where.Folder != "" {
		store, err := r.env.Backups.Open(where.Folder, write)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
		}
		return backup.Within(store, where.Dir), nil
	}
	if where.Pool.Shared && r.inst != nil {
		where.Host = r.inst.Host
	}
	pool := disk.HostPool(where.Subpool())
	h, err := r.storageHostFor(ctx, where.Host, pool)
	for i := 0; err != nil && pool.Shared && r.inst == nil && i < len(r.desired.Spec.Hosts); i++ {
		where.Host = r.desired.Spec.Hosts[i].Address
		h, err = r.storageHostFor(ctx, where.Host, pool)
	}
	if err != nil && (r.inst == nil || where.Host != r.inst.Host) {
		err = asDefinite(err) // Nothing is left half done on that host, so there is no reason to wait for it.
	}
	return hostStore{backup.InPool(h, pool), r, disk.Named(where.Host, pool, "")}, err
}

// abortableStore lets an abort interrupt transfers, and the wait for a bucket that has stopped answering. Its reads
// keep to a backup's bandwidth, because they share the site's link with the guests.
type abortableStore struct {
	backup.Store
	bandwidth func() int64
}

func (s abortableStore) Put(ctx context.Context, name string, write func(io.Writer) error) error {
	_, err := timed.UntilAborted(ctx, func(ctx context.Context) (any, error) {
		return nil, s.Store.Put(ctx, name, write)
	})
	return err
}

func (s abortableStore) Get(ctx context.Context, name string, w io.Writer) error {
	_, err := timed.UntilAborted(ctx, func(ctx context.Context) (any, error) {
		return nil, s.Store.Get(ctx, name, backup.Pace(ctx, w, s.bandwidth))
	})
	return err
}

// backupBandwidth returns how many bytes a second the operation may copy from all its disks together, or 0 for no
// limit. Only backups and scheduled snapshots have one.
func (r *Runner) backupBandwidth() int64 {
	if r.op.Kind != state.Elsewhere && !r.op.MakesBackup() {
		return 0
	}
	desired := r.env.Record.State().Desired
	return int64(desired.Spec.Backup.BandwidthOf(r.op.Subject(), desired.BackupRules(r.op.BackedUp()))) << 20
}

// progressWriter reports how many bytes were written to it.
type progressWriter struct {
	done, total int64
	progress    Progress
}

func (w *progressWriter) Write(p []byte) (int, error) {
	w.done += int64(len(p))
	w.progress(w.done, w.total)
	return len(p), nil
}

// backupStore returns where the backup goes. A pool is reached through the instance's host.
func (r *Runner) backupStore() state.BackupStore {
	where := r.op.Backup.Store
	if where.InPool() {
		where.Host = r.inst.Host
	}
	return where
}
