package backup

import (
	"context"
	"errors"
	"io"

	"github.com/novaplan/novaplan/cluster/state"
)

// Copy brings the files of a backup into another store, the manifest last, and reads them back. If that store checks
// its uploads, Copy checks the disks' originals while it sends them instead. It keeps the files that an earlier call
// has left intact. After ErrDamaged either store may be at fault.
func Copy(ctx context.Context, from, to Store, b *state.Backup) error {
	for n := range b.Disks {
		name, verify := FileOf(b, n), func() error { return VerifyDisk(ctx, to, b, n) }
		var err error
		if to.ChecksUploads(ctx) {
			err = replaceUnlessIntact(ctx, to, name, verify, func() error {
				return to.Put(ctx, name, func(w io.Writer) error { return VerifyDisk(ctx, teeStore{from, w}, b, n) })
			})
		} else {
			err = copyAndReadBack(ctx, from, to, name, verify)
		}
		if err != nil {
			return err
		}
	}
	return copyAndReadBack(ctx, from, to, manifestFile(b.ID), func() error {
		_, err := ReadManifest(ctx, to, b.ID)
		return err
	})
}

func copyAndReadBack(ctx context.Context, from, to Store, name string, verify func() error) error {
	return replaceUnlessIntact(ctx, to, name, verify, func() error {
		if err := to.Put(ctx, name, func(w io.Writer) error { return from.Get(ctx, name, w) }); err != nil {
			return err
		}
		return verify()
	})
}

// replaceUnlessIntact calls put if verify finds a file missing or damaged.
func replaceUnlessIntact(ctx context.Context, s Store, name string, verify, put func() error) error {
	if err := verify(); !errors.Is(err, ErrDamaged) {
		return err
	}
	_ = s.Delete(ctx, name) // A bucket that denies this may still let the file be replaced.
	return put()
}

// teeStore also writes what is read from it to w. It is no Checksummer, so its files are always read.
type teeStore struct {
	Store
	w io.Writer
}

func (s teeStore) Get(ctx context.Context, name string, w io.Writer) error {
	return s.Store.Get(ctx, name, io.MultiWriter(w, s.w))
}
