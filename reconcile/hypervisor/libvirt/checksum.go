package libvirt

import (
	"context"
	"fmt"
	"path"
	"sync/atomic"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
)

// ChecksumFile implements hypervisor.StoredFiles. It downloads the first piece, and one more sector to test QEMU's
// answers with.
func (h *host) ChecksumFile(
	ctx context.Context, id string, pool hypervisor.Pool, name string, bytesPerSecond int64,
	progress func(done, total int64),
) (hypervisor.FileSum, error) {
	const head, piece, sector = hypervisor.HeadBytes, hypervisor.PieceBytes, hypervisor.PieceSector
	file, sum := domainxml.CopierSource{Path: path.Join(pool.Path, name), ReadOnly: true}, hypervisor.NewSummer()
	action := "compute the checksum of " + file.Path
	start, length, err := h.readStart(ctx, pool, name, head+sector)
	if err != nil || len(start) < head+sector {
		_, _ = sum.Write(start) // It never fails.
		return sum.Finish(), h.failRead(action, err)
	}
	_, _ = sum.Write(start[:head])
	lengths := frames{piece, wholeSectors((length-head-1)%piece + 1), sector}
	var works atomic.Bool
	err = h.withHashers(ctx, id, []domainxml.CopierSource{file}, lengths, func(_ golibvirt.Domain, hash []hasher) error {
		if err := hash[0].test(start[head:]); err != nil {
			return err
		}
		works.Store(true)
		for at := int64(head); at < length; at += piece {
			began, n := time.Now(), min(piece, length-at)
			got, err := hash[0](at, wholeSectors(n))
			if err != nil {
				return err
			}
			sum.AddPiece(got, n)
			if progress(at+n, length); bytesPerSecond > 0 {
				pause(ctx, time.Duration(n*int64(time.Second)/bytesPerSecond)-time.Since(began))
			}
		}
		return nil
	})
	switch {
	case err == nil:
		return sum.Finish(), nil
	case !works.Load() && hasNoHasher(err):
		return hypervisor.FileSum{}, h.failAs(action, hypervisor.ErrUnsupported, "%v", err)
	}
	return hypervisor.FileSum{}, h.failRead(action, err)
}

// readStart returns up to n bytes from the beginning of a file, and its length.
func (h *host) readStart(ctx context.Context, pool hypervisor.Pool, name string, n int64) ([]byte, int64, error) {
	defer h.holdSubfolder(pool)()
	ref, err := h.findFile(ctx, pool, name)
	if err != nil {
		return nil, 0, err
	}
	length, err := h.measureLength(ctx, ref)
	if err != nil {
		return nil, 0, err
	}
	start, err := h.readRange(ctx, ref, 0, n)
	if err != nil {
		return nil, 0, err
	}
	if int64(len(start)) != min(n, length) {
		return nil, 0, fmt.Errorf("%w: only %d bytes have arrived", hypervisor.ErrAborted, len(start))
	}
	return start, length, nil
}
