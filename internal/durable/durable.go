// Package durable gives files their names for good: whoever heard of no error finds the file there, whole, also after
// the power went off.
package durable

import (
	"errors"
	"os"
	"path/filepath"

	"github.com/novaplan/novaplan/internal/platform"
)

// Settle gives a file that was written the name path, in place of whatever had it. Its content is on disk before it
// has the name, and the name before Settle returns. The file is closed; after an error it may be there under its old
// name.
func Settle(f *os.File, path string) error {
	if err := errors.Join(f.Sync(), f.Close()); err != nil {
		return err
	}
	if err := platform.Rename(f.Name(), path); err != nil {
		return err
	}
	return SyncFolder(path)
}

// SettleNew is Settle where no file may have the name: fs.ErrExist when one has. The old name stays.
func SettleNew(f *os.File, path string) error {
	if err := errors.Join(f.Sync(), f.Close()); err != nil {
		return err
	}
	if err := os.Link(f.Name(), path); err != nil {
		return err
	}
	return SyncFolder(path)
}

// SyncFolder makes names in the folder of path last.
func SyncFolder(path string) error { return platform.SyncDir(filepath.Dir(path)) }
