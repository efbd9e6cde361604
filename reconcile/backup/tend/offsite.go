package tend

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/backup"
)

// LacksCopy reports whether there is a bucket for off-site copies, and the record knows no copy of b in that bucket.
func (t *Tender) LacksCopy(b *state.Backup) bool {
	return t.CopyTo.Bucket != "" && !slices.ContainsFunc(b.Places(), t.CopyTo.Same)
}

// CopyOffsite sends what the bucket CopyTo lacks of the chain of made, the oldest backup first, and then one older
// backup. It fails unless made can be restored from the bucket.
func (t *Tender) CopyOffsite(ctx context.Context, made *state.Backup) error {
	if err := t.forgetLostCopies(ctx, made.UUID); err != nil {
		return err
	}
	st := t.Record.State()
	current, _ := st.Backups.Get(made.ID)
	chain, _ := st.Chain(current)
	for _, b := range slices.Backward(chain) {
		if t.LacksCopy(b) {
			if err := t.copyBackup(ctx, b); err != nil {
				return err
			}
		}
	}
	if old := t.findUncopied(made); old != nil {
		if err := t.copyBackup(ctx, old); err != nil {
			t.Supervisor.Warn(fmt.Sprintf("the older backup %s has no copy in %s yet: %s", old.ID, t.CopyTo, err))
		}
	}
	return ctx.Err()
}

// forgetLostCopies forgets the copies of an instance's backups that the bucket has lost, so that they are made again.
func (t *Tender) forgetLostCopies(ctx context.Context, uuid string) error {
	inspector := t.NewInspector()
	for _, b := range t.Record.State().BackupsOf(uuid) {
		if at := slices.IndexFunc(b.Copies, t.CopyTo.Same); at >= 0 {
			l := inspector.list(ctx, b.Copies[at], b)
			if l.err == nil && !backup.IsListed(l.files, b) {
				t.Supervisor.Warn(fmt.Sprintf("the copy of %s in %s has lost files", b.ID, b.Copies[at]))
				l.err = t.replaceCopy(ctx, b.ID, b.Copies[at])
			}
			if l.err != nil {
				return l.err
			}
		}
	}
	return nil
}

// findUncopied returns the next of the backups before made that needs a copy, or nil. Catching up with only one a night
// keeps the guest from being busy for days.
func (t *Tender) findUncopied(made *state.Backup) *state.Backup {
	st := t.Record.State()
	rules := st.Desired.BackupRules(made.Instance)
	if rules == nil {
		return nil
	}
	old := st.Prunable(made, rules)
	for _, b := range st.BackupsOf(made.UUID) {
		if chain, flaw := st.Chain(b); flaw == "" && b.Store.Same(made.Store) && b.CompetesWith(made) &&
			!slices.Contains(old, b) && t.LacksCopy(b) && !slices.ContainsFunc(chain[1:], t.LacksCopy) {
			return b
		}
	}
	return nil
}

// copyStoreOf returns where the copy of a backup goes. An encrypted backup never leaves the site unencrypted.
func (t *Tender) copyStoreOf(b *state.Backup) state.BackupStore {
	where := t.CopyTo
	if where.Key == "" {
		where.Key = b.Store.Key
	}
	return where
}

// copyBackup makes and records the off-site copy of one backup.
func (t *Tender) copyBackup(ctx context.Context, b *state.Backup) error {
	where := t.copyStoreOf(b)
	from, err := t.Stores.Open(ctx, b.Store, false)
	if err != nil {
		return err
	}
	to, err := t.Stores.Open(ctx, where, true)
	if err == nil {
		err = t.Record.CheckLeader()
	}
	if err != nil {
		return err
	}
	sending := tappedStore{from, b, func(ctx context.Context, d state.BackupDisk, done int64, w io.Writer) io.Writer {
		meter := t.Supervisor.Meter("sending "+d.Name+" of "+b.ID+" to the bucket", done, d.StoredBytes)
		return io.MultiWriter(backup.Pace(ctx, w, t.Stores.Bandwidth), meter)
	}}
	copier := backup.Copier{From: sending, To: t.Verifying(to, b), Commit: t.Record.CommitStep, Steps: t.Record.StepsWith}
	if err = copier.Copy(ctx, b); err == nil {
		err = t.replaceCopy(ctx, b.ID, where, where)
		if now, ok := t.Record.State().Backups.Get(b.ID); ok && now.Hold != nil && err == nil { // A later hold finds the copy.
			err = backup.WriteHold(ctx, to, b.ID, now.Hold)
		}
		return err
	}
	if ctx.Err() != nil || !errors.Is(err, backup.ErrDamaged) { // The next call goes on with what has arrived.
		return err
	}
	if err := t.DeleteFiles(ctx, where, b.ID, b.Stems()); err != nil {
		t.Log.Warn("files of an unfinished copy may be left until the next backup", "backup", b.ID, "error", err)
	}
	// If the original is at fault, the next backup must begin a new chain.
	return errors.Join(err, t.NoteDamage(ctx, b.ID, backup.Verify(ctx, t.Verifying(from, b), b)))
}

// ForgetDamagedCopy forgets the copy of a backup that a restore has found damaged. No scan records it again unread.
func (t *Tender) ForgetDamagedCopy(ctx context.Context, id string, where state.BackupStore) error {
	if ctx.Err() != nil {
		return nil
	}
	if err := t.Record.CommitStep(ctx, state.StepDamagedCopyPrefix+id); err != nil {
		return err
	}
	return t.replaceCopy(ctx, id, where)
}

// replaceCopy forgets the copy that a backup has in a store, and records the copies in with instead.
func (t *Tender) replaceCopy(ctx context.Context, id string, where state.BackupStore, with ...state.BackupStore) error {
	known, ok := t.Record.State().Backups.Get(id)
	if !ok {
		return nil
	}
	b := *known
	b.Copies = append(slices.DeleteFunc(slices.Clone(b.Copies), where.Same), with...)
	return t.Record.CommitBackups(ctx, &state.BackupNews{Put: []state.Backup{b}})
}

// deleteCopies deletes and forgets the copies that copy_to has made of a backup. Copies that users have made stay.
func (t *Tender) deleteCopies(ctx context.Context, b *state.Backup) error {
	for _, where := range b.Copies {
		if !where.Managed && (where.Bucket == "" || !where.Same(t.CopyTo)) { // A takeover loses the mark Managed.
			continue
		}
		if t.hasLeftSpec(where) {
			t.Supervisor.Warn(fmt.Sprintf("the copy of %s stays in %s, which is not in the spec", b.ID, where))
		} else if err := t.deleteRecorded(ctx, where, b); err != nil {
			return err
		}
		if err := t.replaceCopy(ctx, b.ID, where); err != nil {
			return err
		}
	}
	if t.LacksCopy(b) { // The bucket may have an unfinished or damaged copy, which is no reason to keep the backup.
		if err := t.DeleteFiles(ctx, t.copyStoreOf(b), b.ID, b.Stems()); err != nil {
			t.Log.Warn("files of an unfinished copy may be left", "backup", b.ID, "error", err)
		}
	}
	return ctx.Err()
}
