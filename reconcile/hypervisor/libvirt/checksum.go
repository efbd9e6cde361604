package libvirt

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"path"
	"slices"
	"sync/atomic"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/storagexml"
)

// ChecksumFile implements hypervisor.StoredFiles. It downloads the first piece, and one more sector to test QEMU's
// answers with: its command is not a stable one, and a wrong answer would look like damage.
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
	const whole, last, sample = 0, 1, 2 // The sample comes last, so it also proves that all frames have arrived.
	lengths := []int64{whole: piece, last: wholeSectors((length-head-1)%piece + 1), sample: sector}
	var works atomic.Bool
	err = h.withHasher(ctx, id, []domainxml.CopierSource{file}, lengths, func(hash hasher) error {
		if got, err := hash(0, head, sample); err != nil || got != fmt.Sprintf("%x", sha256.Sum256(start[head:])) {
			return cmp.Or(err, fmt.Errorf("%w: QEMU's checksum of a sample is wrong", hypervisor.ErrRefused))
		}
		works.Store(true)
		for at := int64(head); at < length; at += piece {
			began, n, frame := time.Now(), min(piece, length-at), whole
			if n < piece {
				frame = last
			}
			got, err := hash(0, at, frame)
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
	case !works.Load() && (isRefusal(err) || errors.Is(err, hypervisor.ErrNoSpace)):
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

// hasher returns the SHA-256 of a piece of a disk. disk and length are positions in the arguments of withHasher.
type hasher func(disk int, offset int64, length int) (string, error)

// withHasher starts a copier that can hash pieces of these lengths in read-only disks.
func (h *host) withHasher(
	ctx context.Context, id string, disks []domainxml.CopierSource, lengths []int64, fn func(hasher) error,
) error {
	return h.onHasher(ctx, id, disks, lengths, func(_ golibvirt.Domain, hash hasher) error { return fn(hash) })
}

// onHasher is withHasher for a caller that needs the copier itself too.
func (h *host) onHasher(
	ctx context.Context, id string, disks []domainxml.CopierSource, lengths []int64,
	fn func(golibvirt.Domain, hasher) error,
) error {
	var frames []byte
	for _, length := range lengths {
		frames = append(frames, storagexml.Frame(length)...)
	}
	run := func(rpc *golibvirt.Libvirt, dom golibvirt.Domain) error {
		monitor := copierMonitor(rpc, dom)
		nodes, err := monitor.CopierNodes(len(disks) + 1)
		if err != nil {
			return err
		}
		return fn(dom, func(disk int, offset int64, length int) (string, error) {
			return monitor.HashPiece(nodes[disk], offset, nodes[len(disks)], length)
		})
	}
	return h.withStaging(ctx, copierID(id), func(s staging) error {
		return s.withFile(ctx, "raw", 0, func(file domainxml.CopierSource, ref golibvirt.StorageVol) error {
			if err := h.writeRange(ctx, ref, 0, frames); err != nil {
				return err
			}
			file.ReadOnly = true
			return h.onBackupCopier(ctx, s.id, append(slices.Clip(disks), file), run)
		})
	})
}

// copierMonitor returns the monitor of a copier on its own connection, where a command may take any time.
func copierMonitor(rpc *golibvirt.Libvirt, dom golibvirt.Domain) storagexml.Monitor {
	return func(command string) (string, error) { return rpc.QEMUDomainMonitorCommand(dom, command, 0) }
}
