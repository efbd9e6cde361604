// Package durable installs files atomically and durably: after a call succeeds, the complete file is at its path, even
// following a power failure. Begin with [WriteFile], or with [Install] for streamed content.
package durable

import (
	"errors"
	"os"
	"path/filepath"

	"github.com/novaplan/novaplan/internal/platform"
)

// WriteFile creates or replaces the file at path. Only its owner can read the new file.
func WriteFile(path string, data []byte) error { return WriteFileWith(path, data, Install) }

// WriteFileWith writes data to a private temporary file beside path and passes it to install, which is [Install],
// [InstallNew], or a function that sets permissions and calls one of them. The temporary name is always removed.
func WriteFileWith(path string, data []byte, install func(f *os.File, path string) error) error {
	f, err := platform.CreatePrivate(filepath.Dir(path), ".new-*")
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	defer f.Close()
	if _, err := f.Write(data); err != nil {
		return err
	}
	return install(f, path)
}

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
