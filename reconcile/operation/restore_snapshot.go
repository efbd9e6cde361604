package operation

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// uploadSnapshot fills a new volume with the file of a snapshot. The guest gets a copy and no overlay, so the snapshot
// can be discarded afterwards.
func (r *Runner) uploadSnapshot(
	ctx context.Context, h hypervisor.Host, s *state.DiskSnapshot, p state.SnapshotPart, at disk.Ref,
) error {
	from := disk.At(s.Host, p.Pool, p.Disk.Path)
	if p.Pool.Shared {
		from.Host = r.inst.Host
	}
	_, err := r.readFile(ctx, from)
	if errors.Is(err, hypervisor.ErrNotFound) {
		return fmt.Errorf("%w: the file of %s is gone: %w", ErrInvalid, s.Address, err)
	}
	if err != nil {
		return err
	}
	source, err := r.host(ctx, from.Host)
	if err != nil {
		return err
	}
	d := startDownload(ctx, source, from)
	defer d.Close()
	sum, progress := sha256.New(), r.transferProgress("restoring "+s.Address.Short())
	err = at.Upload(ctx, h, io.TeeReader(d, sum), p.Of.FileBytes,
		func(n int64) { progress(n, p.Of.FileBytes) })
	if err != nil {
		return errors.Join(d.failure(), err)
	}
	if fmt.Sprintf("sha256:%x", sum.Sum(nil)) != p.Of.Digest {
		return fmt.Errorf("%w: %s has changed since %s was taken", ErrInvalid, p.Disk.Path, s.Address)
	}
	return nil
}

// copyPart creates a volume of at least bytes from a disk of a snapshot, which the hosts copy among themselves.
func (r *Runner) copyPart(
	ctx context.Context, s *state.DiskSnapshot, p state.SnapshotPart, to content, bytes int64,
) error {
	return r.copySized(ctx, content{disk.At(s.Host, p.Pool, p.Disk.Path), p.Disk.Format}, to, p.Disk.Bytes, bytes)
}
