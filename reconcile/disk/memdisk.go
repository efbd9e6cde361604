package disk

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"time"

	"github.com/diskfs/go-diskfs/backend"
)

// memDisk is a disk image in memory. It keeps the secrets in a config drive out of the controller's file system.
type memDisk struct {
	bytes  []byte // the content up to the last byte written
	zeros  int64  // number of zero bytes that follow; most of a drive is empty
	offset int64
}

var _ backend.Storage = (*memDisk)(nil)

var errOutOfRange = errors.New("beyond the end of the disk")

func (d *memDisk) size() int64 { return int64(len(d.bytes)) + d.zeros }

func (d *memDisk) reader() *io.SectionReader { return io.NewSectionReader(d, 0, d.size()) }

// extendTo extends d.bytes with zeros up to the offset end.
func (d *memDisk) extendTo(end int64) {
	if more := end - int64(len(d.bytes)); more > 0 {
		d.bytes, d.zeros = append(d.bytes, make([]byte, more)...), d.zeros-more
	}
}

// ReadAt implements io.ReaderAt.
func (d *memDisk) ReadAt(p []byte, at int64) (int, error) {
	if at < 0 || at >= d.size() {
		return 0, io.EOF
	}
	n := int(min(int64(len(p)), d.size()-at))
	written := copy(p, d.bytes[min(at, int64(len(d.bytes))):])
	clear(p[written:n])
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}

// WriteAt implements io.WriterAt; the disk doesn't grow.
func (d *memDisk) WriteAt(p []byte, at int64) (int, error) {
	if at < 0 || at+int64(len(p)) > d.size() {
		return 0, errOutOfRange
	}
	d.extendTo(at + int64(len(p)))
	return copy(d.bytes[at:], p), nil
}

// Read implements io.Reader.
func (d *memDisk) Read(p []byte) (int, error) {
	n, err := d.ReadAt(p, d.offset)
	d.offset += int64(n)
	return n, err
}

// Seek implements io.Seeker.
func (d *memDisk) Seek(offset int64, whence int) (int64, error) {
	switch whence {
	case io.SeekCurrent:
		offset += d.offset
	case io.SeekEnd:
		offset += d.size()
	}
	if offset < 0 {
		return 0, errOutOfRange
	}
	d.offset = offset
	return offset, nil
}

// Close does nothing.
func (d *memDisk) Close() error { return nil }

// Stat describes the disk as a file.
func (d *memDisk) Stat() (fs.FileInfo, error) { return memInfo{d.size()}, nil }

// Sys reports that no file is behind the disk.
func (d *memDisk) Sys() (*os.File, error) { return nil, backend.ErrNotSuitable }

// Path is empty: no file is behind the disk.
func (d *memDisk) Path() string { return "" }

// Writable returns the disk itself.
func (d *memDisk) Writable() (backend.WritableFile, error) { return d, nil }

// memInfo describes a memDisk.
type memInfo struct{ size int64 }

func (i memInfo) Name() string       { return "disk" }
func (i memInfo) Size() int64        { return i.size }
func (i memInfo) Mode() fs.FileMode  { return 0o600 }
func (i memInfo) ModTime() time.Time { return time.Time{} }
func (i memInfo) IsDir() bool        { return false }
func (i memInfo) Sys() any           { return nil }
