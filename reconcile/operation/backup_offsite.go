package operation

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/backup"
)

// backupAccess uses the spec in force, so that an operation that is resumed has the present credentials.
func (r *Runner) backupAccess() backup.Access {
	return backup.Access{Spec: r.env.Record.State().Whole(), Unseal: r.env.Unseal, Folders: r.env.Backups}
}

// abortableStore lets an abort interrupt transfers, and the wait for a bucket that has stopped answering. Its reads
// keep to a backup's bandwidth, because they share the site's link with the guests.
type abortableStore struct {
	backup.Store
	r *Runner
}

func (s abortableStore) Put(ctx context.Context, name string, write func(io.Writer) error) error {
	_, err := untilAborted(ctx, func(ctx context.Context) (any, error) { return nil, s.Store.Put(ctx, name, write) })
	return err
}

func (s abortableStore) Get(ctx context.Context, name string, w io.Writer) error {
	_, err := untilAborted(ctx, func(ctx context.Context) (any, error) {
		return nil, s.Store.Get(ctx, name, s.r.limitBandwidth(ctx, w))
	})
	return err
}

// lacksCopy reports whether the operation has a bucket for copies in which the record doesn't know a backup.
func (r *Runner) lacksCopy(b *state.Backup) bool {
	return r.op.Backup.CopyTo.Bucket != "" && !slices.ContainsFunc(b.Places(), r.op.Backup.CopyTo.Same)
}

// keepsForItsCopy reports whether an old backup must stay because it is off site, and the new one is not.
func (r *Runner) keepsForItsCopy(made, old *state.Backup) bool {
	return r.lacksCopy(made) && (old.HasManagedCopy() || !r.lacksCopy(old))
}

// copyBackups fails the operation unless the new backup can be restored from the bucket. The backup stays, and the
// first place is still pruned, or an outage would fill it.
func copyBackups(ctx context.Context, r *Runner) error {
	made, to := r.madeBackup(), r.op.Backup.CopyTo
	if made == nil || to.Bucket == "" {
		return nil
	}
	if r.aborted == nil { // An abort has come too late for the backup; see runAbortable.
		if r.lacksCopy(made) {
			r.warn(fmt.Sprintf("%s is not copied to %s before the next backup", made.ID, to))
		}
		return nil
	}
	err := r.inspectCopies(ctx, made)
	if err == nil {
		err = r.copyChain(ctx, made.ID)
	}
	if err == nil {
		if old := r.findUncopied(made); old != nil {
			if err := r.copyBackup(ctx, old); err != nil {
				r.warn(fmt.Sprintf("the older backup %s has no copy in %s yet: %s", old.ID, to, err))
			}
		}
		return ctx.Err()
	}
	if ctx.Err() != nil || isUnanswered(err) || isAnyOf(err, ErrAborted, ErrLost) {
		return err
	}
	if err := pruneBackups(ctx, r); err != nil {
		return err
	}
	return fmt.Errorf("%w: %s is in %s, but its copy has failed; the next backup tries again: %w",
		ErrInvalid, made.ID, made.Store, err)
}

// inspectCopies forgets the copies of the instance's backups that the bucket has lost, so that they are made again.
func (r *Runner) inspectCopies(ctx context.Context, made *state.Backup) error {
	inspector := r.newBackupInspector()
	for _, b := range r.env.Record.State().BackupsOf(made.UUID) {
		if at := slices.IndexFunc(b.Copies, r.op.Backup.CopyTo.Same); at >= 0 {
			listed := inspector.list(ctx, b.Copies[at])
			if listed.err == nil && !backup.IsListed(listed.files, b) {
				r.warn(fmt.Sprintf("the copy of %s in %s has lost files", b.ID, b.Copies[at]))
				listed.err = r.replaceCopy(ctx, b.ID, b.Copies[at])
			}
			if listed.err != nil {
				return listed.err
			}
		}
	}
	return nil
}

// copyChain copies what the bucket lacks of a backup's chain, the oldest first.
func (r *Runner) copyChain(ctx context.Context, id string) error {
	st := r.env.Record.State()
	made, _ := st.Backups.Get(id)
	chain, _ := st.Chain(made)
	for _, b := range slices.Backward(chain) {
		if r.lacksCopy(b) {
			if err := r.copyBackup(ctx, b); err != nil {
				return err
			}
		}
	}
	return nil
}

// findUncopied returns the next of the older backups to catch up with, or nil. One a night keeps the guest from being
// busy for days.
func (r *Runner) findUncopied(made *state.Backup) *state.Backup {
	st := r.env.Record.State()
	rules := st.Desired.BackupRules(made.Instance)
	if rules == nil {
		return nil
	}
	old := st.Prunable(made, rules)
	for _, b := range st.BackupsOf(made.UUID) {
		if chain, flaw := st.Chain(b); flaw == "" && b.Store.Same(made.Store) && b.CompetesWith(made) &&
			!slices.Contains(old, b) && r.lacksCopy(b) && !slices.ContainsFunc(chain[1:], r.lacksCopy) {
			return b
		}
	}
	return nil
}

// copyStoreOf returns where the copy of a backup goes. What is encrypted never leaves the site in the plain.
func (r *Runner) copyStoreOf(b *state.Backup) state.BackupStore {
	where := r.op.Backup.CopyTo
	if where.Key == "" {
		where.Key = b.Store.Key
	}
	return where
}

// copyBackup makes and records the copy of one backup.
func (r *Runner) copyBackup(ctx context.Context, b *state.Backup) error {
	where := r.copyStoreOf(b)
	from, err := r.openStore(ctx, b.Store, false)
	if err != nil {
		return err
	}
	to, err := r.openStore(ctx, where, true)
	if err == nil {
		err = r.checkLeader()
	}
	if err != nil {
		return err
	}
	if err = backup.Copy(ctx, copyingStore{from, r, b}, verifyingStore{to, r, b}, b); err == nil {
		return r.replaceCopy(ctx, b.ID, where, where)
	}
	if ctx.Err() != nil { // The next run goes on with the files that have arrived.
		return err
	}
	if err := r.deleteBackup(ctx, where, b.ID, len(b.Disks)); err != nil {
		r.log.Warn("files of an unfinished copy may be left until the next backup", "backup", b.ID, "error", err)
	}
	if errors.Is(err, backup.ErrDamaged) { // If the original is at fault, the next backup must begin a new chain.
		err = errors.Join(err, r.noteDamage(ctx, b.ID, backup.Verify(ctx, verifyingStore{from, r, b}, b)))
	}
	return err
}

// copyingStore reports the progress of copying the disks of a backup.
type copyingStore verifyingStore

func (s copyingStore) Get(ctx context.Context, name string, w io.Writer) error {
	for n, d := range s.b.Disks {
		if name == backup.FileOf(s.b, n) {
			progress := s.r.transferProgress("sending " + d.Name + " of " + s.b.ID + " to the bucket")
			w = io.MultiWriter(s.r.limitBandwidth(ctx, w), &progressWriter{total: d.StoredBytes, progress: progress})
		}
	}
	return s.Store.Get(ctx, name, w)
}

// replaceCopy records which copy a backup has in a store, if any.
func (r *Runner) replaceCopy(ctx context.Context, id string, where state.BackupStore, with ...state.BackupStore) error {
	known, ok := r.env.Record.State().Backups.Get(id)
	if !ok {
		return nil
	}
	b := *known
	b.Copies = append(slices.DeleteFunc(slices.Clone(b.Copies), where.Same), with...)
	return r.commitBackups(ctx, &state.BackupNews{Put: []state.Backup{b}})
}

// deleteCopies deletes and forgets the copies that copy_to has made of a backup. Those that users have made stay.
func (r *Runner) deleteCopies(ctx context.Context, b *state.Backup) error {
	for _, where := range b.Copies {
		if !where.Managed && (where.Bucket == "" || !where.Same(r.op.Backup.CopyTo)) { // A takeover loses the mark.
			continue
		}
		if r.hasLeftSpec(where) {
			r.warn(fmt.Sprintf("the copy of %s stays in %s, which is not in the spec", b.ID, where))
		} else if err := r.deleteBackup(ctx, where, b.ID, len(b.Disks)); err != nil {
			return err
		}
		if err := r.replaceCopy(ctx, b.ID, where); err != nil {
			return err
		}
	}
	if r.lacksCopy(b) { // An unfinished or damaged one may be there. It is no reason to keep the backup.
		if err := r.deleteBackup(ctx, r.copyStoreOf(b), b.ID, len(b.Disks)); err != nil {
			r.log.Warn("files of an unfinished copy may be left", "backup", b.ID, "error", err)
		}
	}
	return ctx.Err()
}

// hasLeftSpec reports whether the bucket or the host of a store has no block any more.
func (r *Runner) hasLeftSpec(s state.BackupStore) bool {
	return s.Bucket != "" && r.backupAccess().Spec.BucketAt(s.Bucket) == nil ||
		s.InPool() && !s.Pool.Shared && r.desired.Index.Hosts[s.Host] == nil
}
