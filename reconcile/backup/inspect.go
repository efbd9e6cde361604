package backup

import (
	"context"
	"fmt"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
)

// FilesOf returns the names of the files that a restore of a backup needs, the manifest first.
func FilesOf(b *state.Backup) []string {
	names := []string{manifestFile(b.ID)}
	for _, f := range DiskFilesOf(b) {
		names = append(names, FileOf(f.BackupPart))
	}
	return names
}

// Lengths gives a result of Store.Stat the form of a result of Store.List.
func Lengths(files map[string]File) map[string]int64 {
	lengths := make(map[string]int64, len(files))
	for name, f := range files {
		lengths[name] = f.Bytes
	}
	return lengths
}

// Inspect is a cheap Verify. It checks the lengths in files, a result of Store.Stat, and reads the manifest unless that
// is unchanged since soundAt. It reads all files only if a disk's has changed since the backup was last checked, and
// reports whether it did.
func Inspect(
	ctx context.Context, s Store, files map[string]File, b *state.Backup, soundAt time.Time,
) (verified bool, err error) {
	for _, d := range DiskFilesOf(b) {
		name := FileOf(d.BackupPart)
		switch f, exists := files[name]; {
		case !exists:
			return false, missing(name)
		case f.Bytes != d.StoredBytes:
			return false, fmt.Errorf("%w: %s has another length", ErrDamaged, name)
		case f.Modified.After(b.Checked):
			return true, Verify(ctx, s, b)
		}
	}
	if f := files[manifestFile(b.ID)]; f.Bytes == 0 || f.Modified.After(soundAt) {
		_, err = ReadManifest(ctx, s, b.ID)
	}
	return false, err
}
