package tend

import (
	"context"
	"errors"
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/backup"
)

// Trim reduces an unfinished backup to some disks, and deletes its spent files. It returns what is left, or nil. The
// record gives the files up first, so that a late deletion can't hit what a later leader has gone on with.
func (t *Tender) Trim(
	ctx context.Context, u *state.UnfinishedBackup, disks []state.UnfinishedDisk,
) (*state.UnfinishedBackup, error) {
	next := u.Keeping(disks)
	if len(next.Spent) > 0 {
		if err := t.Record.CommitBackups(ctx, &state.BackupNews{Unfinished: next}); err != nil {
			return nil, err
		}
		store, err := t.openToDelete(ctx, u.Store)
		if err == nil {
			err = backup.DeleteParts(ctx, store, next.Spent)
		}
		if ctx.Err() != nil || t.Supervisor.IsInterruption(err) {
			return nil, errors.Join(err, ctx.Err())
		} else if err != nil {
			t.Supervisor.Warn(fmt.Sprintf("files of the unfinished backup %s may be left in %s: %s", u.ID, u.Store, err))
		}
		next = new(*next)
		next.Spent = nil
	} else if len(disks) == len(u.Disks) {
		return u, nil
	}
	if err := t.Record.CommitBackups(ctx, &state.BackupNews{Unfinished: next}); err != nil || next.IsEmpty() {
		return nil, err
	}
	return next, nil
}

// IsIntact reports whether the store has all files of an unfinished backup. It reads the one that is still unread.
func (t *Tender) IsIntact(ctx context.Context, u *state.UnfinishedBackup) (bool, error) {
	store, err := t.Stores.Open(ctx, u.Store, false)
	if err != nil {
		return false, err
	}
	var names []string
	var files []backup.DiskFile
	for _, d := range u.Disks {
		for _, p := range d.Disk.Parts {
			names, files = append(names, backup.FileOf(p)), append(files, backup.DiskFile{BackupPart: p, Bytes: d.Disk.Bytes})
		}
	}
	found, err := store.Stat(ctx, names)
	for n := 0; n < len(files) && err == nil; n++ {
		if found[names[n]].Bytes != files[n].StoredBytes {
			return false, nil
		}
		if files[n].Stem == u.Unread && !store.ChecksUploads(ctx) {
			err = backup.VerifyDisk(ctx, store, files[n])
		}
	}
	if errors.Is(err, backup.ErrDamaged) && ctx.Err() == nil {
		return false, nil
	}
	return err == nil, err
}
