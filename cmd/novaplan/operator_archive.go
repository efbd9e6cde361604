package main

import (
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/internal/durable"
	"github.com/novaplan/novaplan/internal/platform"
)

// archiveFile is an archive of a record that is being written. It is for its owner only, and gets its name when it is
// whole and safe on disk.
type archiveFile struct {
	*os.File
	path string
	info cluster.SnapshotInfo // once it is kept
}

// newArchiveFile begins a new archive. It fails if path exists.
func newArchiveFile(path string) (*archiveFile, error) {
	if _, err := os.Lstat(path); err == nil {
		return nil, fmt.Errorf("%s exists already: name another file, or use -force", path)
	}
	return replaceArchiveFile(path)
}

// replaceArchiveFile begins an archive that replaces any file at path when it is committed.
func replaceArchiveFile(path string) (*archiveFile, error) {
	tmp, err := platform.CreatePrivate(filepath.Dir(path), ".snapshot-*") // mode 0600
	if err != nil {
		return nil, err
	}
	return &archiveFile{File: tmp, path: path}, nil
}

// keep checks what was written and gives it its name. Whoever has heard of no error finds the file there, also after
// the power went off.
func (f *archiveFile) keep() (err error) {
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return err
	}
	if f.info, err = cluster.InspectSnapshot(f); err != nil {
		return fmt.Errorf("what came isn't whole: %w", err)
	}
	return durable.Settle(f.File, f.path)
}

// discard removes what wasn't kept.
func (f *archiveFile) discard() {
	_ = f.Close() // it may be closed already
	_ = os.Remove(f.Name())
}
