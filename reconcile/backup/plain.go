package backup

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// PlainFile returns the name of the file that a host writes for a part of a disk: a qcow2 file whose clusters are
// compressed one by one.
func PlainFile(stem string) string { return prefix + stem + plainEnding }

// Checksummer is a Store that can have a file read where it lies.
type Checksummer interface {
	// Checksum returns hypervisor.ErrNotFound for a missing file, and errors.ErrUnsupported to ask for a Get.
	Checksum(ctx context.Context, name string) (hypervisor.FileSum, error)
}

// checkPlain returns ErrDamaged unless a file that was read is f, and names no other file. Only a read from the start
// has seen the header.
func checkPlain(f DiskFile, read hypervisor.FileSum, hasHeader bool) error {
	var head disk.HeaderWriter
	_, _ = head.Write(read.Header) // It never fails.
	name := FileOf(f.BackupPart)
	switch size, err := head.Inspect(); {
	case read.Bytes != f.FileBytes:
		return fmt.Errorf("%w: %s has another length", ErrDamaged, name)
	case state.PieceDigestPrefix+read.Sum != f.Digest:
		return fmt.Errorf("%w: %s has another checksum", ErrDamaged, name)
	case hasHeader && (err != nil || size != f.Bytes):
		return fmt.Errorf("%w: %s is no standalone qcow2 file of %d bytes", ErrDamaged, name, f.Bytes)
	}
	return nil
}

// VerifyDisk reads the file of a part, on its host if possible.
func VerifyDisk(ctx context.Context, s Store, f DiskFile) error {
	if host, ok := s.(Checksummer); ok && f.IsPlain() {
		switch read, err := host.Checksum(ctx, FileOf(f.BackupPart)); {
		case err == nil:
			return checkPlain(f, read, true)
		case errors.Is(err, hypervisor.ErrNotFound):
			return missing(FileOf(f.BackupPart))
		case !errors.Is(err, errors.ErrUnsupported):
			return err
		}
	}
	return LoadDisk(ctx, s, f, discard)
}

func discard(r io.Reader) error {
	_, err := io.Copy(io.Discard, r)
	return err
}

// LoadPlain is LoadDisk for a plain file, from a cursor on. note, unless it is nil, gets later cursors.
func LoadPlain(
	ctx context.Context, s Store, f DiskFile, from hypervisor.Cursor, note func(hypervisor.Cursor) error,
	use func(io.Reader) error,
) error {
	sum, err := from.Summer()
	if err != nil {
		return err
	}
	return pipe(func(w io.Writer) error {
		w = io.MultiWriter(&headWriter{w, f.FileBytes - from.Offset}, sum.Noting(note))
		if err := getFrom(ctx, s, f.BackupPart, from.Offset, w); err != nil {
			return err
		}
		return checkPlain(f, sum.Finish(), from.Offset == 0)
	}, use)
}

// getFrom copies the file of a part to w, from an offset on.
func getFrom(ctx context.Context, s Store, p state.BackupPart, offset int64, w io.Writer) error {
	if offset == 0 {
		return s.Get(ctx, FileOf(p), w)
	}
	f, err := openPart(ctx, s, p)
	if err != nil {
		return err
	}
	return f.Get(ctx, offset, f.Bytes-offset, w)
}

// headWriter passes on the first bytes that are written to it, and drops the others.
type headWriter struct {
	w    io.Writer
	left int64
}

func (h *headWriter) Write(p []byte) (_ int, err error) {
	if n := min(int64(len(p)), h.left); n > 0 {
		h.left -= n
		_, err = h.w.Write(p[:n])
	}
	return len(p), err
}
