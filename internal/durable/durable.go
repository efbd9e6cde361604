// Package durable installs files atomically and durably: after a call succeeds, the complete file is at its path, even
// following a power failure. Begin with [Install].
package durable

import (
	"errors"
	"os"
	"path/filepath"

	"github.com/novaplan/novaplan/internal/platform"
)

// Install syncs and closes f and renames it to path, replacing any existing file. The content reaches the disk before
// the rename, and the rename before the call returns. After an error the file may remain under its old name.
func Install(f *os.File, path string) error {
	if err := errors.Join(f.Sync(), f.Close()); err != nil {
		return err
	}
	if err := platform.Rename(f.Name(), path); err != nil {
		return err
	}
	return SyncFolder(path)
}

// InstallNew is like Install but fails with fs.ErrExist if path exists. It makes a hard link, so the file also keeps
// its old name.
func InstallNew(f *os.File, path string) error {
	if err := errors.Join(f.Sync(), f.Close()); err != nil {
		return err
	}
	if err := os.Link(f.Name(), path); err != nil {
		return err
	}
	return SyncFolder(path)
}

// SyncFolder flushes the entries of the folder that contains path to disk.
func SyncFolder(path string) error { return platform.SyncDir(filepath.Dir(path)) }
