package operation

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/backup"
	"github.com/novaplan/novaplan/reconcile/disk"
)

func discardBackupSteps() []Step {
	return []Step{{Name: "discard", Do: discardBackups,
		Does: "Delete the files of the backups, the newest first. Those of another fleet are only forgotten."}}
}

// openStore opens a store of backups, to write to it or only to read. It encrypts and decrypts if where has a key.
func (r *Runner) openStore(ctx context.Context, where state.BackupStore, write bool) (backup.Store, error) {
	store, err := r.openFiles(ctx, where, write)
	return r.backupAccess().WithKey(store, where.Key), err
}

// openFiles is openStore for the files as they are. A shared pool is reached through the instance's host, or else any
// that answers.
func (r *Runner) openFiles(ctx context.Context, where state.BackupStore, write bool) (backup.Store, error) {
	if where.Bucket != "" {
		store, err := r.backupAccess().OpenBucket(where.Bucket)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
		}
		return abortableStore{store, r}, nil
	}
	if where.Folder != "" {
		store, err := r.env.Backups.Open(where.Folder, write)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
		}
		return store, nil
	}
	if where.Pool.Shared && r.inst != nil {
		where.Host = r.inst.Host
	}
	pool := disk.HostPool(where.Pool)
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

// commitBackups records news about backups.
func (r *Runner) commitBackups(ctx context.Context, news *state.BackupNews) error {
	return r.commit(ctx, state.Command{
		Step: &state.Step{Operation: r.op.ID, Epoch: r.op.Epoch, Step: "backups", Backups: news},
	})
}

func (r *Runner) deleteBackup(ctx context.Context, where state.BackupStore, id string, disks int) error {
	store, err := r.openStore(ctx, where, false)
	if err != nil {
		return err
	}
	if err := r.checkLeader(); err != nil {
		return err
	}
	return backup.Delete(ctx, store, id, disks)
}

// warn tells the user of something that doesn't make the operation fail.
func (r *Runner) warn(message string, attrs ...any) {
	r.log.Warn(message, attrs...)
	r.report(planner.Progress{Step: state.StepWarning, Message: message})
}

// namedBackups returns the operation's backups that are still recorded, the newest first.
func (r *Runner) namedBackups(st state.State) (all []*state.Backup) {
	for _, id := range r.op.Backup.IDs {
		if b, ok := st.Backups.Get(id); ok {
			all = append(all, b)
		}
	}
	slices.SortFunc(all, func(a, b *state.Backup) int { return b.At.Compare(a.At) })
	return all
}

// describeDamage returns the message of a backup.ErrDamaged without its prefix.
func describeDamage(err error) string {
	return strings.TrimPrefix(err.Error(), backup.ErrDamaged.Error()+": ")
}

// noteDamage records the result of reading a backup, and returns an error that says nothing about its files.
func (r *Runner) noteDamage(ctx context.Context, id string, found error) error {
	damage := ""
	if errors.Is(found, backup.ErrDamaged) && ctx.Err() == nil {
		damage = describeDamage(found)
	} else if found != nil {
		return found
	}
	return r.commitBackups(ctx, &state.BackupNews{Checked: map[string]string{id: damage}})
}

func discardBackups(ctx context.Context, r *Runner) error {
	st := r.env.Record.State()
	if b := st.Dependent(r.op.Backup.IDs); b != nil {
		return fmt.Errorf("%w: %s depends on %s by now", ErrInvalid, b.ID, b.Parent)
	}
	for _, b := range r.namedBackups(st) {
		// Files of another fleet, or in a place that has left this fleet, can only be forgotten.
		if origin := st.OriginOf(b); origin != nil {
			r.warn(fmt.Sprintf("the files of %s stay in %s: they belong to %s", b.ID, b.Store, origin))
		} else if err := r.deleteCopies(ctx, b); err != nil {
			return err
		} else if r.hasLeftSpec(b.Store) {
			r.warn(fmt.Sprintf("the files of %s stay in %s, which is not in the spec", b.ID, b.Store))
		} else if err := r.deleteBackup(ctx, b.Store, b.ID, len(b.Disks)); err != nil {
			return err
		}
		if err := r.commitBackups(ctx, &state.BackupNews{Drop: []string{b.ID}}); err != nil {
			return err
		}
	}
	return nil
}
