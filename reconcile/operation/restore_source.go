package operation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/reconcile/backup"
	"github.com/novaplan/novaplan/reconcile/backup/tend"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/transfer"
)

// restoreDisk creates the volume that replaces one disk, from the operation's snapshot or from a chain of backups.
func (r *Runner) restoreDisk(
	ctx context.Context, chain []*state.Backup, one state.Replacement, at disk.Ref,
) (err error) {
	req := transfer.Request{To: at, Format: disk.TraitsOf(at.Pool).Format, Bytes: one.To.Bytes, Create: r.createLike}
	if s := r.op.Backup.Snapshot; s != nil {
		p, _ := s.Part(one.From.Name)
		if p.Returns(s, state.OwnerOfFile(at.Name), at.Host, at.RecordedPool()) && p.Continues(one.To.Disk) &&
			(p.Disk.Owner == "" || state.IsAdoptedOverlay(at.Name)) {
			err = r.overlayBase(ctx, s, p, at, req.Bytes)
		} else {
			err = r.copySnapshotPart(ctx, s, p, req)
		}
	} else {
		req.From, err = r.backupSource(ctx, chain, one.From, at)
		req.Resumable = true
		if err == nil {
			err = r.transfers().Run(ctx, req)
		}
	}
	if damaged, ok := errors.AsType[damagedBackup](err); ok {
		where := damaged.of.StoreNear(r.op.Backup.Store)
		if r.tender().NewInspector().LacksAll(ctx, damaged.of, where) {
			err = fmt.Errorf("%s can't be read: %w", damaged.of.ID, tend.ErrNoTrace)
		} else if where.Same(damaged.of.Store) { // The next restore then chooses another backup.
			err = errors.Join(err, r.noteDamage(ctx, damaged.of.ID, damaged.error))
		} else {
			err = errors.Join(err, r.tender().ForgetDamagedCopy(ctx, damaged.of.ID, where))
		}
		return fmt.Errorf("%w: in %s: %w", ErrInvalid, where, err)
	}
	if errors.Is(err, hypervisor.ErrNoSpace) {
		return fmt.Errorf("%w: %w; a restore keeps the old disks, so free some room: %s shows what can go",
			ErrInvalid, err, advise.Command("trash list"))
	}
	return err
}

// snapshotSource returns a disk of a snapshot as the record describes it.
func snapshotSource(s *state.DiskSnapshot, p state.SnapshotPart) transfer.Source {
	from := transfer.Volume(disk.At(s.Host, p.Pool, p.Disk.Path), hypervisor.Volume{
		Format: p.Disk.Format, Bytes: p.Disk.Bytes, FileBytes: p.Of.FileBytes, Allocated: p.Of.FileBytes,
	})
	from.ReadOnly = true
	if p.Pool.Traits().Files { // The digest of any other volume only names it.
		from.Digest = p.Of.Digest
	}
	return from
}

// copySnapshotPart makes the copy that req describes of a disk of a snapshot.
func (r *Runner) copySnapshotPart(
	ctx context.Context, s *state.DiskSnapshot, p state.SnapshotPart, req transfer.Request,
) error {
	if s.Trash != "" {
		return r.copyTrashedPart(ctx, s, p, req)
	}
	if p.IsBase() {
		at, v, err := r.readBase(ctx, s, p, req.To)
		if err != nil {
			return err
		}
		req.From = sourceOf(at, v, p.Disk)
		req.From.ReadOnly, req.DropsMarks = true, true
		return r.transfers().Run(ctx, req)
	}
	req.From = snapshotSource(s, p)
	switch err := r.transfers().Run(ctx, req); {
	case errors.Is(err, transfer.ErrGone):
		return fmt.Errorf("%w: the file of %s is gone: %w", ErrInvalid, s.Address, hypervisor.ErrNotFound)
	case errors.Is(err, transfer.ErrChanged):
		return fmt.Errorf("%w: %s has changed since %s was taken", ErrInvalid, p.Disk.Path, s.Address)
	default:
		return err
	}
}

// copyTrashedPart is copySnapshotPart for a disk in the trash. Its layers and its backing files are merged into the
// copy.
func (r *Runner) copyTrashedPart(
	ctx context.Context, s *state.DiskSnapshot, p state.SnapshotPart, req transfer.Request,
) error {
	find := func() (*state.Trash, error) {
		st := r.env.Record.State()
		if trash := st.TrashOfPart(s, p); trash != nil && st.ComesBack()(trash) == nil {
			return trash, nil
		}
		return nil, fmt.Errorf("%w: it has left the trash, or a revert is taking it out", ErrInvalid)
	}
	trash, err := find()
	if err != nil {
		return err
	}
	from := disk.At(trash.Host, p.Pool, p.Disk.Path)
	if p.Pool.Shared {
		from.Host = req.To.Host
	}
	owner := cmp.Or(r.env.Record.State().GuestOf(trash), trash.Was, &state.Instance{UUID: trash.UUID})
	if err := r.checkIdentities(ctx, trash, from.Host); err != nil {
		return err
	}
	top, v, err := r.openInTrash(ctx, trash, owner, from, p.Disk)
	if err != nil {
		return err
	}
	req.From, req.DropsMarks = sourceOf(top, v, p.Disk), true
	if err := r.transfers().Run(ctx, req); err != nil {
		return err
	}
	_, err = find() // Its guest may have run on it meanwhile.
	return err
}

// backupFile is one file of a disk of a backup.
type backupFile struct {
	backup.DiskFile
	of *state.Backup
}

// filesOf returns the files that make up a disk of the first backup of a chain, the newest first, down to a full copy.
func filesOf(chain []*state.Backup, d state.BackupDisk) (all []backupFile, err error) {
	for _, b := range chain {
		n := slices.IndexFunc(b.Disks, d.Continues)
		if n < 0 {
			break
		}
		for _, p := range slices.Backward(b.PartsOf(n)) {
			all = append(all, backupFile{backup.DiskFile{BackupPart: p, Disk: d.Name, Bytes: d.Bytes}, b})
		}
		if !b.Disks[n].Incremental {
			return all, nil
		}
	}
	return nil, fmt.Errorf("%w: no full copy of it is in the chain of %s", ErrInvalid, chain[0].ID)
}

// StoredFiles returns the files that make up a disk of the first backup of a chain, the newest first. open returns the
// store of each.
func StoredFiles(
	chain []*state.Backup, of state.BackupDisk, open func(*state.Backup) (backup.Store, error),
) (stored []transfer.StoredFile, _ error) {
	files, err := filesOf(chain, of)
	var store backup.Store
	for i, f := range files {
		if i == 0 || f.of != files[i-1].of {
			if store, err = open(f.of); err != nil {
				return nil, err
			}
		}
		stored = append(stored, f.in(store))
	}
	return stored, err
}

// in returns the file as it is read from a store.
func (f backupFile) in(store backup.Store) transfer.StoredFile {
	stored := transfer.StoredFile{
		Bytes: f.Bytes, FileBytes: f.FileBytes, Compressed: f.IsPlain(), Offset: f.Offset, End: f.End,
		Read: func(ctx context.Context, use func(io.Reader) error) error {
			return f.blame(backup.LoadDisk(ctx, store, f.DiskFile, use))
		},
		Open: func(ctx context.Context, cache *disk.BlockCache) (io.ReaderAt, error) {
			r, err := backup.OpenPart(ctx, store, f.BackupPart, cache)
			return r, f.blame(err)
		},
	}
	if f.IsPlain() {
		stored.ReadFrom = func(
			ctx context.Context, from hypervisor.Cursor, note func(hypervisor.Cursor) error, use func(io.Reader) error,
		) error {
			return f.blame(backup.LoadPlain(ctx, store, f.DiskFile, from, note, use))
		}
	}
	return stored
}

// backupSource returns a disk of the first backup of a chain, which is to be restored into a volume.
func (r *Runner) backupSource(
	ctx context.Context, chain []*state.Backup, of state.BackupDisk, into disk.Ref,
) (transfer.Source, error) {
	files, err := filesOf(chain, of)
	if err != nil {
		return transfer.Source{}, err
	}
	from := transfer.Source{Name: of.Name, ReadOnly: true}
	from.Files, from.Detour = filesOnHost(files, r.op.Backup.Store, into)
	// A store is opened only once, because each client of a bucket keeps its own connections.
	stores, opened := make([]backup.Store, len(files)), map[state.BackupStore]backup.Store{}
	for i, f := range files {
		where := f.of.StoreNear(r.op.Backup.Store)
		if opened[where] == nil {
			opened[where], err = r.openStore(ctx, where, false)
		}
		if err != nil {
			return from, f.blame(err)
		}
		stores[i] = opened[where]
		from.Stored = append(from.Stored, f.in(stores[i]))
	}
	from.Verify = func(ctx context.Context, first, end int) error {
		for i, f := range files[first:end] {
			if err := backup.VerifyDisk(ctx, stores[first+i], f.DiskFile); err != nil {
				return f.blame(err)
			}
		}
		return nil
	}
	return from, nil
}

// filesOnHost returns the files of backups as a host can open them. If a host keeps them but can't, it returns why.
func filesOnHost(files []backupFile, near state.BackupStore, into disk.Ref) (all []transfer.File, _ transfer.Detour) {
	for _, f := range files {
		where := f.of.StoreNear(near)
		at := disk.At(where.Host, where.Subpool(), backup.FileOf(f.BackupPart))
		if where.Pool.Shared {
			at.Host = into.Host
		}
		switch {
		case !where.InPool():
			return nil, ""
		case where.Key != "":
			return nil, "its backup is encrypted"
		case !f.IsPlain():
			return nil, "its backup is in a format that no host can open"
		case len(all) > 0 && all[0].At.Sibling(at.Name) != at:
			return nil, "the files of its backup are in several pools"
		}
		all = append(all, transfer.File{At: at, Volume: hypervisor.Volume{
			Format: disk.CopyFormat, Bytes: f.Bytes, FileBytes: f.FileBytes,
		}})
	}
	return all, ""
}

// damagedBackup is the error of a file of a backup that is missing or corrupt.
type damagedBackup struct {
	error
	of *state.Backup
}

func (e damagedBackup) Unwrap() error { return e.error }

// blame names the file's backup in an error that says that the file is damaged.
func (f backupFile) blame(err error) error {
	if errors.Is(err, backup.ErrDamaged) {
		return damagedBackup{err, f.of}
	}
	return err
}
