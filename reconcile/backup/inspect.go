package backup

import (
	"context"
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
)

// Inspect is a cheap Verify. It checks the lengths in files, a result of Store.List, and reads the manifest. It reads
// all files only if one has changed since the backup was last checked, and reports whether it did.
func Inspect(ctx context.Context, s Store, files map[string]int64, b *state.Backup) (verified bool, err error) {
	for n, d := range b.Disks {
		name := FileOf(b, n)
		length, listed := files[name]
		if !listed {
			return false, missing(name)
		}
		if length != d.StoredBytes {
			return false, fmt.Errorf("%w: %s has another length", ErrDamaged, name)
		}
		modified, err := s.ModTime(ctx, name)
		if err != nil {
			return false, err
		}
		if modified.After(b.Checked) {
			return true, Verify(ctx, s, b)
		}
	}
	_, err = ReadManifest(ctx, s, b.ID)
	return false, err
}
