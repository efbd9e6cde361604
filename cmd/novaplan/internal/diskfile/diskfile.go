// Package diskfile writes a downloaded disk into a sparse file, which gets its name only when it is complete. Begin at
// [Create].
package diskfile

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/novaplan/novaplan/internal/durable"
	"github.com/novaplan/novaplan/internal/platform"
	"github.com/novaplan/novaplan/internal/qcow2"
)

// The formats.
const (
	Qcow2 = "qcow2"
	Raw   = "raw"
)

// File is a disk that is being written. Only its owner can read it.
type File struct {
	partial      *os.File
	path, format string
	source       string
	size         int64
	content      io.WriterAt // nil before Begin
	written      int64
	saved        *progress // nil unless the file has a bookmark
}

// Create makes an empty file beside path, or takes the one that an interrupted download of the same source has left.
// The caller must call Discard.
func Create(path, format, source string) (*File, error) {
	if info, err := os.Lstat(path); err == nil && !info.Mode().IsRegular() { // A rename would replace a device or link.
		return nil, fmt.Errorf("%s is no regular file: name a new file", path)
	}
	if f := findInterrupted(path, format, source); f != nil {
		return f, nil
	}
	partial, err := platform.CreatePrivate(filepath.Dir(path), filepath.Base(path)+".*.partial")
	if failed, ok := errors.AsType[*fs.PathError](err); ok {
		err = fmt.Errorf("%s can't be written: %w", path, failed.Err)
	}
	if err != nil {
		return nil, err
	}
	_ = platform.TryLock(partial) // Where there are no locks, no other download takes it either.
	return &File{partial: partial, path: path, format: format, source: source}, nil
}

// IsTaken reports whether a file has the final name.
func (f *File) IsTaken() bool {
	_, err := os.Lstat(f.path)
	return err == nil
}

// Begin sets the size of the disk. Unless the download goesOn from the Bookmark, it empties the file.
func (f *File) Begin(size int64, goesOn bool) error {
	if goesOn = goesOn && f.saved != nil; !goesOn {
		if err := errors.Join(f.Forget(), f.partial.Truncate(0)); err != nil {
			return err
		}
		f.written = 0
	}
	f.size = size
	if f.format == Raw {
		f.content = f.partial
		return f.partial.Truncate(size)
	}
	image, err := qcow2.NewWriter(f.partial, size)
	f.content = image
	if err == nil && goesOn {
		err = image.Restore(f.saved.Qcow2)
	}
	return err
}

// Put writes data of the disk.
func (f *File) Put(p []byte, offset int64) error {
	if offset < 0 || offset > f.size-int64(len(p)) {
		return fmt.Errorf("%d bytes at %d are outside a disk of %d", len(p), offset, f.size)
	}
	f.written += int64(len(p))
	_, err := f.content.WriteAt(p, offset)
	return err
}

// Written returns how many bytes Put has got.
func (f *File) Written() int64 { return f.written }

// Replace completes the file and gives it its name. After success, it survives a power loss.
func (f *File) Replace() error {
	if f.content == nil {
		return errors.New("no disk has arrived")
	}
	if err := f.Forget(); err != nil {
		return err
	}
	if image, ok := f.content.(*qcow2.Writer); ok {
		if err := image.Finish(); err != nil {
			return err
		}
	}
	return durable.Install(f.partial, f.path)
}

// Install is Replace for a name that was free. If another file has got it meanwhile, the disk keeps a name like it.
func (f *File) Install() error {
	if !f.IsTaken() {
		return f.Replace()
	}
	wanted := f.path
	f.path = f.partial.Name() + "." + f.format
	return errors.Join(f.Replace(), fmt.Errorf("%s was made meanwhile, so the disk is in %s", wanted, f.path))
}

// Discard removes the file unless it has got its name, or has a Bookmark.
func (f *File) Discard() {
	_ = f.partial.Close() // It may be closed already.
	if f.saved == nil {
		_ = os.Remove(f.partial.Name())
	}
}
