package archive

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/internal/durable"
	"github.com/novaplan/novaplan/internal/platform"
)

// File is an archive that is being written. Only its owner can read it, and it gets its final name from Commit.
type File struct {
	*os.File
	path string
	Info cluster.ArchiveInfo // set by Commit
}

// Create begins a new archive. It fails if path exists.
func Create(path string) (*File, error) {
	if _, err := os.Lstat(path); err == nil {
		return nil, fmt.Errorf("%s exists already: name another file, or use -force", path)
	}
	return Replace(path)
}

// Replace begins an archive that replaces any file at path when it is committed.
func Replace(path string) (*File, error) {
	tmp, err := platform.CreatePrivate(filepath.Dir(path), ".snapshot-*") // mode 0600
	if err != nil {
		return nil, err
	}
	return &File{File: tmp, path: path}, nil
}

// Commit verifies the archive and renames it to its final name. After success, the file survives a power loss.
func (f *File) Commit() (err error) {
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return err
	}
	f.Info, err = cluster.VerifyArchive(f)
	if err != nil {
		return fmt.Errorf("the downloaded archive is incomplete: %w", err)
	}
	return durable.Install(f.File, f.path)
}

// Discard removes the file unless it was committed.
func (f *File) Discard() {
	_ = f.Close() // Commit may have closed it.
	_ = os.Remove(f.Name())
}

// Newest returns the newest archive in a folder, or path itself if it is a file. A timestamp in the name takes
// precedence over the modification time, which copying may lose.
func Newest(path string) (string, error) {
	if info, err := os.Stat(path); err != nil {
		return "", fmt.Errorf("%s: %w", path, render.WithoutPath(err))
	} else if !info.IsDir() {
		return path, nil
	}
	entries, err := os.ReadDir(path)
	if err != nil {
		return "", err
	}
	var name string
	var newest time.Time
	for _, entry := range entries {
		info, err := entry.Info()
		if err != nil || info.IsDir() || filepath.Ext(entry.Name()) != extension {
			continue // An error means that the server has just deleted the file.
		}
		stamp, _, _ := strings.Cut(entry.Name(), "-")
		at, err := time.Parse(timeLayout, stamp)
		if err != nil {
			at = info.ModTime()
		}
		if at.After(newest) {
			name, newest = entry.Name(), at
		}
	}
	if name == "" {
		return "", fmt.Errorf("%s has no file *%s: name an archive, or the dir of a server's archive block",
			path, extension)
	}
	return filepath.Join(path, name), nil
}
