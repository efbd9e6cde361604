package libvirt

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/storagexml"
)

// mirrorDisk copies a disk on a libvirt before 7.2, which has no backups. QEMU keeps a mirror of the disk up to date,
// and the copy shows the instant at which it stops doing so.
func (h *host) mirrorDisk(
	ctx context.Context, dom golibvirt.Domain, dev, to string, progress func(hypervisor.JobProgress),
) (quiesced bool, err error) {
	err = h.do(ctx, func(rpc *golibvirt.Libvirt) error {
		return rpc.DomainBlockCopy(dom, dev, storagexml.EncodeMirror(to, "qcow2"), nil,
			golibvirt.DomainBlockCopyReuseExt|golibvirt.DomainBlockCopyTransientJob)
	})
	if err != nil {
		return false, err
	}
	err = h.awaitCopy(ctx, func(rpc *golibvirt.Libvirt) (bool, error) {
		found, _, _, done, total, err := rpc.DomainGetBlockJobInfo(dom, dev, 0)
		if err == nil && found == 0 {
			err = errCopyEnded
		}
		if err == nil && progress != nil {
			progress(hypervisor.JobProgress{
				BytesTotal: int64(total), BytesDone: int64(done), BytesRemaining: int64(total - done),
			})
		}
		return total > 0 && done == total, err // libvirt keeps them apart until the mirror is in step.
	})
	if err == nil {
		quiesced, err = h.whileQuiesced(ctx, dom, func() error { return h.finishMirror(ctx, dom, dev) })
	}
	if err != nil && ctx.Err() != nil {
		return false, &lostError{ctx.Err()} // The mirror goes on.
	}
	if err != nil && !errors.Is(err, hypervisor.ErrAborted) {
		return false, err
	}
	// libvirt doesn't say why a mirror has failed, nor whether its last writes have.
	pool, readErr := h.EnsurePool(ctx, hypervisor.Pool{Path: path.Dir(to)})
	if readErr == nil && (pool.Available < 1<<20 || err != nil && mayBeFull(pool)) {
		return false, fmt.Errorf("%w: the copy ended with %d MiB free", hypervisor.ErrNoSpace, pool.Available>>20)
	}
	return quiesced, cmp.Or(err, readErr)
}

// finishMirror waits until a mirror has received the guest's last writes and has ended.
func (h *host) finishMirror(ctx context.Context, dom golibvirt.Domain, dev string) error {
	monitor := storagexml.Monitor(func(command string) (string, error) {
		return query(ctx, h, func(rpc *golibvirt.Libvirt) (string, error) {
			return rpc.QEMUDomainMonitorCommand(dom, command, 0)
		})
	})
	if err := monitor.FinishMirror(dev); err != nil {
		return err
	}
	return h.awaitCopy(ctx, func(rpc *golibvirt.Libvirt) (bool, error) {
		found, _, _, _, _, err := rpc.DomainGetBlockJobInfo(dom, dev, 0)
		return found == 0, err
	})
}

// endMirrors ends the copies of mirrorDisk, which never end by themselves.
func (h *host) endMirrors(ctx context.Context, dom golibvirt.Domain) error {
	text, err := h.readXML(ctx, dom, 0)
	if err != nil {
		return err
	}
	devs, err := storagexml.MirroredDisks(text)
	for _, dev := range devs {
		err = cmp.Or(err, h.do(ctx, func(rpc *golibvirt.Libvirt) error { return rpc.DomainBlockJobAbort(dom, dev, 0) }))
	}
	return err
}
