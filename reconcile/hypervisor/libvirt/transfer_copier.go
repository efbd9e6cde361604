package libvirt

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"
	"github.com/google/uuid"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/nbd"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/storagexml"
)

// QEMU reads 16 requests ahead. With fewer under way, libvirtd never has to hold any back for a disk that hangs.
const (
	servedChunkBytes = 1 << 20
	servedChunks     = 12
)

// errNotServed means that a host has refused to serve a volume, before any byte of it was transferred.
var errNotServed = fmt.Errorf("%w: no copier serves the volume", hypervisor.ErrUnsupported)

// onServedBytes runs a transfer through a copier that serves the volume over NBD.
func (h *host) onServedBytes(ctx context.Context, v transferred, d direction, transfer func(way) error) error {
	var hasBegun atomic.Bool
	// The copier's own connection has no time limits, and its start and its resizes wait for the storage too.
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	late := errSilentQEMU(h.opts.MeasureTimeout)
	deadline := time.AfterFunc(h.opts.MeasureTimeout, func() { cancel(late) })
	defer deadline.Stop()
	if !v.isFile() {
		ctx = h.apartIfOnCeph(ctx, "", v.path)
	}
	serve := func(rpc *golibvirt.Libvirt, dom golibvirt.Domain) error {
		defer deadline.Stop()
		by, err := h.serveBytes(ctx, monitor{rpc, dom}, v, d, func() (done func()) {
			hasBegun.Store(true)
			deadline.Stop()
			return func() { deadline.Reset(h.opts.MeasureTimeout) }
		})
		if err != nil {
			return err
		}
		return transfer(by)
	}
	err := h.onTransferCopier(ctx, v, d, serve)
	if err != nil && context.Cause(ctx) == late {
		return late
	}
	if v.ref.Name != "" && !hasBegun.Load() && (isRefusal(err) || errors.Is(err, hypervisor.ErrUnsupported)) &&
		!errors.Is(sentinelFor(err, changeCall), hypervisor.ErrLocked) {
		return fmt.Errorf("%w: %v", errNotServed, err)
	}
	if isNotFound(err) { // Callers would take that for a statement about their volume.
		return fmt.Errorf("%w: a temporary object has vanished: %v", hypervisor.ErrAborted, err)
	}
	return err
}

// onTransferCopier starts the copier that suits a transfer, and calls fn with it.
func (h *host) onTransferCopier(
	ctx context.Context, v transferred, d direction, fn func(*golibvirt.Libvirt, golibvirt.Domain) error,
) (err error) {
	id, start := copierID(v.path), h.onCopier
	switch {
	case v.isFile():
		start = h.onLastingCopier
		id, err = h.reserveTransferCopier(ctx)
	case d == reading:
		id = h.helperID()
	default:
		err = h.endCopier(ctx, id) // An abandoned upload must not go on.
	}
	if err != nil {
		return err
	}
	defer h.busyCopiers.Delete(id)
	run := func(disks []domainxml.CopierSource) error { return start(ctx, id, disks, fn) }
	disk := domainxml.CopierSource{Path: v.path, ReadOnly: d == reading, Sparse: d == writing, Served: true}
	if v.isHashed {
		return h.withFramesIfAny(ctx, id, disk, run)
	}
	return run([]domainxml.CopierSource{disk})
}

// reserveTransferCopier returns the first UUID of a series that no copier has, so that log files and security profiles
// don't pile up.
func (h *host) reserveTransferCopier(ctx context.Context) (uuid.UUID, error) {
	for n := 0; ; n++ {
		id := copierID(fmt.Sprint("transfer ", n))
		if _, isBusy := h.busyCopiers.LoadOrStore(id, nil); isBusy {
			continue
		}
		err := h.do(ctx, func(rpc *golibvirt.Libvirt) error {
			_, err := rpc.DomainLookupByUUID(golibvirt.UUID(id))
			return err
		})
		if isNotFound(err) {
			return id, nil
		}
		if h.busyCopiers.Delete(id); err != nil {
			return id, err
		}
	}
}

// serveBytes returns the way through a copier. A file gets a node of its own. That takes no locks, so that a leftover
// copier which only reads keeps no guest from starting. Its name is new, so that a late resize finds no other file.
// begin and its result bracket each use of the export.
func (h *host) serveBytes(
	ctx context.Context, m monitor, v transferred, d direction, begin func() (done func()),
) (by way, err error) {
	qemu, node := copierMonitor(m.rpc, m.dom), "np-"+rand.Text()[:16]
	socket, err := m.privateSocket(rand.Text()[:16] + ".sock") // No other QEMU may guess it.
	if err == nil {
		err = qemu.StartServer(socket)
	}
	if err != nil {
		return by, err
	}
	if v.isFile() {
		err = qemu.OpenUnlocked(node, v.path, d == writing)
		by.hasHoles = true
		by.resize = func(length int64) error { return qemu.Resize(node, length) }
	} else if nodes, nodesErr := qemu.CopierNodes(1); nodesErr == nil {
		node = nodes[0]
	} else {
		err = nodesErr
	}
	by.chunkBytes, by.parallel = servedChunkBytes, servedChunks
	if v.isHashed {
		by.hash = h.writtenHasher(ctx, qemu, node)
	}
	by.open = func(fn func(volumeBytes) error) error {
		if err := qemu.AddExport(node, d == writing); err != nil {
			return err
		}
		isOpened, id := false, uuidText(m.dom.UUID)
		limits := exportLimits{request: h.opts.TransferIdle, flush: h.opts.MeasureTimeout} // See flushedBytes.
		err := h.withExportWithin(ctx, limits, id, socket, storagexml.Export, withAllocation, func(c *nbd.Client) error {
			defer begin()()
			if isOpened = true; d == reading && !v.isSnapshot && c.Size() != (v.length+511)/512*512 {
				return fmt.Errorf("%w: its length has just changed", hypervisor.ErrAborted)
			}
			return fn(c)
		})
		if err != nil && isOpened || d == reading || !v.isFile() {
			return err
		}
		return errors.Join(err, pollJob(ctx, qemu.RemoveExport)) // An export forbids a resize.
	}
	return by, err
}
