package backup

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// Copier brings the files of backups into another store.
type Copier struct {
	From, To Store
	// Commit keeps a step for a later call, and Steps returns the rest of those that have a prefix, oldest first.
	Commit func(ctx context.Context, step string) error
	Steps  func(prefixes ...string) []string
}

// stepReadBack is followed by the name of a file, and the cursor up to which its copy was read back.
const stepReadBack = "read back "

// Copy sends the files of a backup, the manifest last, and reads them back. If To checks its uploads, Copy checks the
// disks' originals while it sends them instead. It goes on where an earlier call has ended. After ErrDamaged either
// store may be at fault.
func (c Copier) Copy(ctx context.Context, b *state.Backup) error {
	found, err := c.To.Stat(ctx, FilesOf(b))
	if err != nil {
		return err
	}
	manifest, files := manifestFile(b.ID), DiskFilesOf(b)
	_, wasComplete := found[manifest] // Such a copy is sent again only if it was found damaged.
	for n, f := range files {
		// A file is begun only once those before it are sound.
		isSound := !wasComplete && found[FileOf(f.BackupPart)].Bytes == f.StoredBytes &&
			(c.To.ChecksUploads(ctx) || slices.ContainsFunc(files[n+1:], func(later DiskFile) bool {
				return found[FileOf(later.BackupPart)].Bytes > 0
			}))
		if !isSound {
			if err := c.copyFile(ctx, f, found, len(files) > len(b.Disks)); err != nil {
				return err
			}
		}
	}
	if _, err := ReadManifest(ctx, c.To, b.ID); !errors.Is(err, ErrDamaged) {
		return err
	}
	_ = c.To.Delete(ctx, manifest) // A bucket that denies this may still let the file be replaced.
	if err := c.To.Put(ctx, manifest, func(w io.Writer) error { return c.From.Get(ctx, manifest, w) }); err != nil {
		return err
	}
	_, err = ReadManifest(ctx, c.To, b.ID)
	return err
}

// copyFile completes the copy of a file, or replaces it if that turns out damaged. A file that isPart of a disk is short
// enough to be sent again.
func (c Copier) copyFile(ctx context.Context, f DiskFile, found map[string]File, isPart bool) error {
	name := FileOf(f.BackupPart)
	have, exists := found[name]
	if exists && (have.Bytes >= f.StoredBytes || !isPart) {
		var err error
		if have.Bytes >= f.StoredBytes {
			err = c.readBack(ctx, f, true)
		} else {
			err = c.send(ctx, f, c.To.Resume)
		}
		if !errors.Is(err, ErrDamaged) {
			return err
		}
	}
	if !exists && !isPart && f.StoredBytes > hypervisor.LeastStride {
		return c.send(ctx, f, c.To.Resume)
	}
	_ = c.To.Delete(ctx, name) // as for the manifest
	return c.send(ctx, f, func(ctx context.Context, name string, _ int64, write func(int64, io.Writer) error) error {
		return c.To.Put(ctx, name, func(w io.Writer) error { return write(0, w) })
	})
}

// send stores a file with put, which is like Store.Resume, and verifies that.
func (c Copier) send(
	ctx context.Context, f DiskFile, put func(context.Context, string, int64, func(int64, io.Writer) error) error,
) error {
	isChecked := c.To.ChecksUploads(ctx)
	err := put(ctx, FileOf(f.BackupPart), f.StoredBytes, func(from int64, w io.Writer) error {
		if isChecked && from == 0 {
			return VerifyDisk(ctx, teeStore{c.From, w}, f)
		}
		if isChecked {
			if err := VerifyDisk(ctx, c.From, f); err != nil {
				return err
			}
		}
		return getFrom(ctx, c.From, f.BackupPart, from, w)
	})
	if err != nil || isChecked {
		return err
	}
	return c.readBack(ctx, f, false)
}

// readBack verifies the copy of a file. With goesOn, it leaves out what earlier calls have read of a plain one.
func (c Copier) readBack(ctx context.Context, f DiskFile, goesOn bool) error {
	if !f.IsPlain() {
		return VerifyDisk(ctx, c.To, f)
	}
	var last hypervisor.Cursor
	step := stepReadBack + FileOf(f.BackupPart) + " "
	if noted := c.Steps(step); goesOn && len(noted) > 0 {
		_ = json.Unmarshal([]byte(noted[len(noted)-1]), &last) // This package has encoded it.
	}
	return LoadPlain(ctx, c.To, f, last, func(now hypervisor.Cursor) error {
		if now.Offset-last.Offset < hypervisor.Stride(f.StoredBytes) {
			return nil
		}
		last = now
		text, _ := json.Marshal(now) // It always encodes.
		return c.Commit(ctx, step+string(text))
	}, discard)
}

// teeStore also writes what is read from it to w. It is no Checksummer, so its files are always read.
type teeStore struct {
	Store
	w io.Writer
}

func (s teeStore) Get(ctx context.Context, name string, w io.Writer) error {
	return s.Store.Get(ctx, name, io.MultiWriter(w, s.w))
}
