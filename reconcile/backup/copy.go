package backup

import (
	"context"
	"errors"
	"io"

	"github.com/novaplan/novaplan/cluster/state"
)

// Copy brings the files of a backup into another store, the manifest last, and reads them back. It keeps those that an
// earlier call has left intact. After ErrDamaged either store may be at fault.
func Copy(ctx context.Context, from, to Store, b *state.Backup) error {
	ensure := func(name string, verify func() error) error {
		if err := verify(); !errors.Is(err, ErrDamaged) {
			return err
		}
		_ = to.Delete(ctx, name) // A bucket that denies this may still let the file be replaced.
		if err := to.Put(ctx, name, func(w io.Writer) error { return from.Get(ctx, name, w) }); err != nil {
			return err
		}
		return verify()
	}
	for n := range b.Disks {
		if err := ensure(FileOf(b, n), func() error { return VerifyDisk(ctx, to, b, n) }); err != nil {
			return err
		}
	}
	return ensure(manifestFile(b.ID), func() error { _, err := ReadManifest(ctx, to, b.ID); return err })
}
