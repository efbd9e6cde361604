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
func (r *Runner) uploadSnapshot(ctx context.Context, h hypervisor.Host, s *state.DiskSnapshot, at disk.Ref) error {
	from := disk.At(s.Host, s.Pool, s.Disk.Path)
	if s.Pool.Shared {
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
	err = at.Upload(ctx, h, io.TeeReader(d, sum), s.FileBytes,
		func(n int64) { progress(n, s.FileBytes) })
	if err != nil {
		return errors.Join(d.failure(), err)
	}
	if fmt.Sprintf("sha256:%x", sum.Sum(nil)) != s.Digest {
		return fmt.Errorf("%w: %s has changed since %s was taken", ErrInvalid, s.Disk.Path, s.Address)
	}
	return nil
}
