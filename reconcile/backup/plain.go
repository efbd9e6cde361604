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

// PlainFile is DiskFile for a file that a host has written: a qcow2 file whose clusters are compressed one by one.
func PlainFile(id string, n int) string { return fmt.Sprintf("%s%s.%d.qcow2", prefix, id, n) }

// FileOf returns the name of the file of a backup's n-th disk, in either layout.
func FileOf(b *state.Backup, n int) string {
	if b.Disks[n].IsPlain() {
		return PlainFile(b.ID, n)
	}
	return DiskFile(b.ID, n)
}

// Checksummer is a Store that can have a file read where it lies.
type Checksummer interface {
	// Checksum returns hypervisor.ErrNotFound for a missing file, and errors.ErrUnsupported to ask for a Get.
	Checksum(ctx context.Context, name string) (hypervisor.FileSum, error)
}

// CheckPlain returns ErrDamaged unless a file that was read is that of d, and names no other file.
func CheckPlain(name string, d state.BackupDisk, read hypervisor.FileSum) error {
	var head disk.HeaderWriter
	_, _ = head.Write(read.Header) // It never fails.
	switch size, err := head.Inspect(); {
	case read.Bytes != d.FileBytes:
		return fmt.Errorf("%w: %s has another length", ErrDamaged, name)
	case state.PieceDigestPrefix+read.Sum != d.Digest:
		return fmt.Errorf("%w: %s has another checksum", ErrDamaged, name)
	case err != nil || size != d.Bytes:
		return fmt.Errorf("%w: %s is no standalone qcow2 file of %d bytes", ErrDamaged, name, d.Bytes)
	}
	return nil
}

// VerifyDisk reads the file of a backup's n-th disk, on its host if possible.
func VerifyDisk(ctx context.Context, s Store, b *state.Backup, n int) error {
	name, d := FileOf(b, n), b.Disks[n]
	if host, ok := s.(Checksummer); ok && d.IsPlain() {
		switch read, err := host.Checksum(ctx, name); {
		case err == nil:
			return CheckPlain(name, d, read)
		case errors.Is(err, hypervisor.ErrNotFound):
			return missing(name)
		case !errors.Is(err, errors.ErrUnsupported):
			return err
		}
	}
	return LoadDisk(ctx, s, name, d, func(r io.Reader) error {
		_, err := io.Copy(io.Discard, r)
		return err
	})
}

// loadPlain is LoadDisk for a plain file.
func loadPlain(ctx context.Context, s Store, name string, d state.BackupDisk, use func(io.Reader) error) error {
	return pipe(func(w io.Writer) error {
		sum := hypervisor.NewSummer()
		if err := s.Get(ctx, name, io.MultiWriter(sum, &headWriter{w, d.FileBytes})); err != nil {
			return err
		}
		return CheckPlain(name, d, sum.Finish())
	}, use)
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
