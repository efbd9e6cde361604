package libvirt

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/storagexml"
)

const mirrorFlags = golibvirt.DomainBlockCopyReuseExt | golibvirt.DomainBlockCopyTransientJob

// bandwidthParam returns the parameter that limits a mirror. 0 means no limit.
func bandwidthParam(bytesPerSecond int64) golibvirt.TypedParam {
	return golibvirt.TypedParam{
		Field: golibvirt.DomainBlockCopyBandwidth, Value: *golibvirt.NewTypedParamValueUllong(uint64(bytesPerSecond)),
	}
}

// bufferParam returns the parameter that sizes the buffer of a copier's mirror.
func bufferParam(length, bytesPerSecond int64) golibvirt.TypedParam {
	return golibvirt.TypedParam{
		Field: golibvirt.DomainBlockCopyBufSize,
		Value: *golibvirt.NewTypedParamValueUllong(uint64(storagexml.MirrorBuffer(length, bytesPerSecond))),
	}
}

// startMirror begins to mirror a disk. QEMU wants a target of the same size, but a logical volume consists of whole
// extents. So it gets the first part of a larger volume, and the rest is zeroed beforehand.
func (h *host) startMirror(
	ctx context.Context, dom golibvirt.Domain, dev string, to hypervisor.Content, params ...golibvirt.TypedParam,
) error {
	target := domainxml.CopierSource{Path: to.Path, Format: to.Format}
	if traits := hypervisor.TypeOf(to.Path).Traits(); !traits.Files {
		volume, err := h.volumeAt(ctx, to.Path)
		if err != nil {
			return err
		}
		size, err := query(ctx, h, func(rpc *golibvirt.Libvirt) (int64, error) { return diskSize(rpc, dom, dev) })
		target.Format = traits.Format
		if err == nil && size < volume.Bytes {
			rest := domainxml.CopierSource{Path: to.Path, Offset: size, Length: volume.Bytes - size}
			target.Length, err = size, h.withStaging(ctx, copierID(to.Path), func(s staging) error {
				return s.fill(ctx, domainxml.CopierSource{}, rest, mirrorJob{bytes: rest.Length}, nil)
			})
		}
		if err != nil {
			return err
		}
	}
	text, err := h.withLogins(ctx, target.MirrorXML())
	if err != nil {
		return err
	}
	return h.do(ctx, func(rpc *golibvirt.Libvirt) error {
		return rpc.DomainBlockCopy(dom, dev, text, params, mirrorFlags)
	})
}

// mirrorDisk copies a disk where a backup job can't, as before libvirt 7.2. QEMU keeps a mirror of the disk up to date,
// and the copy shows the instant at which it stops doing so.
func (h *host) mirrorDisk(
	ctx context.Context, dom golibvirt.Domain, dev string, to hypervisor.Content, progress func(hypervisor.JobProgress),
) (quiesced bool, err error) {
	if err := h.startMirror(ctx, dom, dev, to); err != nil {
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
	return quiesced, h.explainMirror(ctx, to.Path, err)
}

// explainMirror looks at the pool of a mirror that has ended with err, which may be nil. libvirt doesn't say why a
// mirror has failed, nor whether its last writes have.
func (h *host) explainMirror(ctx context.Context, to string, err error) error {
	if err != nil && !errors.Is(err, hypervisor.ErrAborted) {
		return err
	}
	if !hypervisor.TypeOf(to).Traits().Files { // A logical volume has its room, and a full Ceph hangs.
		_, readErr := h.volumeAt(ctx, to)
		return cmp.Or(readErr, err)
	}
	pool, readErr := h.EnsurePool(ctx, hypervisor.Pool{Path: path.Dir(to)})
	if readErr == nil && (pool.Available < 1<<20 || err != nil && mayBeFull(pool)) {
		return fmt.Errorf("%w: the copy ended with %d MiB free", hypervisor.ErrNoSpace, pool.Available>>20)
	}
	return cmp.Or(err, readErr)
}

func (h *host) monitor(ctx context.Context, dom golibvirt.Domain) storagexml.Monitor {
	return func(command string) (string, error) {
		return query(ctx, h, func(rpc *golibvirt.Libvirt) (string, error) {
			return rpc.QEMUDomainMonitorCommand(dom, command, 0)
		})
	}
}

// finishMirror waits until a mirror has received the guest's last writes and has ended.
func (h *host) finishMirror(ctx context.Context, dom golibvirt.Domain, dev string) error {
	if err := h.monitor(ctx, dom).FinishMirror(dev); err != nil {
		return err
	}
	return h.awaitCopy(ctx, func(rpc *golibvirt.Libvirt) (bool, error) {
		found, _, _, _, _, err := rpc.DomainGetBlockJobInfo(dom, dev, 0)
		return found == 0, err
	})
}

// mirrorEndTimeout is how long an aborted mirror may take for its last writes. It is less than a caller allows a call.
const mirrorEndTimeout = 15 * time.Second

// endMirrors ends the copies of mirrorDisk, which never end by themselves, and the pulls of layers. A synchronous abort
// would hold the domain's lock for as long as the target takes no writes.
func (h *host) endMirrors(ctx context.Context, dom golibvirt.Domain) error {
	deadline := time.Now().Add(h.opts.stretch(mirrorEndTimeout))
	var left []string
	err := h.awaitCopy(ctx, func(rpc *golibvirt.Libvirt) (bool, error) {
		text, err := rpc.DomainGetXMLDesc(dom, 0)
		if err == nil {
			left, err = storagexml.MirroredDisks(text)
		}
		if err == nil {
			var pulling []string
			pulling, err = pullingLayers(rpc, dom, text)
			left = append(left, pulling...)
		}
		for _, dev := range left {
			refusal := rpc.DomainBlockJobAbort(dom, dev, golibvirt.DomainBlockJobAbortAsync)
			if !reply.HasCode(refusal, golibvirt.ErrOperationInvalid, golibvirt.ErrInvalidArg) { // It is ending, or has.
				err = cmp.Or(err, refusal)
			}
		}
		return len(left) == 0 || time.Now().After(deadline), err
	})
	if err == nil && len(left) > 0 {
		return hypervisor.ErrCopyEnding
	}
	return err
}
