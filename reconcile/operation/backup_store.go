package operation

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/backup"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/timed"
	"github.com/novaplan/novaplan/reconcile/operation/journal"
	"github.com/novaplan/novaplan/spec"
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
		return abortableStore{backup.Within(store, where.Dir), func() int64 { return 0 }}, nil
	}
	pool := disk.HostPool(where.Subpool())
	var h hypervisor.Host
	var err error
	for _, host := range r.hostsOfStore(where) {
		where.Host = host
		if h, err = r.storageHostFor(ctx, host, pool); err == nil {
			break
		}
	}
	if err != nil && (r.inst == nil || where.Host != r.inst.Host) {
		err = asDefinite(err) // Nothing is left half done on that host, so there is no reason to wait for it.
	}
	return hostStore{backup.InPool(h, pool), r, disk.Named(where.Host, pool, "")}, err
}

// hostsOfStore returns the hosts through which to try a pool, in order. The host that wrote an old backup may have left
// the fleet since, and asking it would claim it again.
func (r *Runner) hostsOfStore(where state.BackupStore) (hosts []spec.Address) {
	switch {
	case !where.Pool.Shared:
		return []spec.Address{where.Host}
	case r.inst != nil:
		return []spec.Address{r.inst.Host}
	}
	for _, h := range r.env.Record.State().Desired.Spec.Hosts {
		switch {
		case r.isFenced(h.Address):
		case h.Address == where.Host:
			hosts = slices.Insert(hosts, 0, h.Address)
		default:
			hosts = append(hosts, h.Address)
		}
	}
	if len(hosts) == 0 {
		return []spec.Address{where.Host}
	}
	return hosts
}

// abortableStore lets an abort interrupt transfers, and the wait for a store that has stopped answering. The reads
// of a bucket keep to a backup's bandwidth, because they share the site's link with the guests.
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

func (s abortableStore) Resume(ctx context.Context, name string, length int64, write func(int64, io.Writer) error) error {
	_, err := timed.UntilAborted(ctx, func(ctx context.Context) (any, error) {
		return nil, s.Store.Resume(ctx, name, length, write)
	})
	return err
}

func (s abortableStore) Open(ctx context.Context, name string) (backup.Ranges, error) {
	f, err := s.Store.Open(ctx, name)
	return backup.Ranges{Bytes: f.Bytes, Get: func(ctx context.Context, offset, length int64, w io.Writer) error {
		_, err := timed.UntilAborted(ctx, func(ctx context.Context) (any, error) {
			return nil, f.Get(ctx, offset, length, backup.Pace(ctx, w, s.bandwidth))
		})
		return err
	}}, err
}

// backupBandwidth returns how many bytes a second the operation may copy from all its disks together, or 0 for no
// limit. Only backups and scheduled snapshots have one.
func (r *Runner) backupBandwidth() int64 {
	if !r.op.IsBackup() && !r.op.IsScheduledCopy() {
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
	st := r.env.Record.State()
	begun, goesOn := st.Unfinished.Get(b.UUID)
	if !goesOn && b.Store.InPool() && parent != nil && parent.Store.Dir == "" && backup.IsAlwaysFull(st, b.UUID) {
		parent, _ = r.noParent(b, state.FullPlace)
	}
	if goesOn {
		b.Store.Dir = begun.Store.Dir
	} else if parent != nil {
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
