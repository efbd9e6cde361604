package libvirt

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"math"
	"slices"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/diskstream"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/nbd"
)

// A job that copies a whole disk visits each hole, and notes it in the target as zeros. That takes minutes and 128 MiB
// for each TiB. So a large disk gets a job in pull mode instead, whose scratch file is the target. QEMU serves that as
// an overlay of the disk, which shows the job's instant. The controller asks where it has data, and has QEMU cache
// that in the overlay. The target then has all data, and its holes read as zeros. It must be new, because whatever it
// has already passes for a block that the job has saved.

// skipHolesFrom is the size from which a disk's holes take a job long enough to be worth a tunnel.
const skipHolesFrom = 8 << 30

// pushing copies disks of an active domain into empty qcow2 files on its host, as they are at one instant.
type pushing struct {
	h      *host
	dom    golibvirt.Domain
	copies []backupCopy
	socket string // of the job's NBD server, if it is in pull mode
	// stride, unless it is nil, limits the only copy. It has what was copied afterwards.
	stride *hypervisor.CopiedStride
}

// preparePush chooses the job for vetted copies. All that may skip their holes do so if one of them is large.
func (h *host) preparePush(ctx context.Context, dom golibvirt.Domain, copies []backupCopy) (*pushing, error) {
	p := &pushing{h: h, dom: dom, copies: copies}
	var isWorthIt bool
	err := h.onBitmaps(ctx, dom, func(d bitmaps) (err error) {
		isWorthIt, err = d.vetSkipping(copies)
		return err
	})
	if err == nil && isWorthIt {
		isWorthIt, err = h.hasTunnels(ctx, dom)
	}
	for i := range copies {
		copies[i].skipsHoles = isWorthIt && copies[i].maySkipHoles()
	}
	if err == nil && (isWorthIt || slices.ContainsFunc(copies, backupCopy.usesMemory)) {
		p.socket, err = h.privateSocket(ctx, dom, rand.Text()[:16]+".sock") // No other guest may guess it.
	}
	return p, err
}

// maySkipHoles is false for LVM, which has none. QEMU may see none in Ceph either, and a limit would then count all
// zeros as data.
func (c backupCopy) maySkipHoles() bool {
	traits := hypervisor.TypeOf(c.Path).Traits()
	return c.since == "" && (traits.Files || traits.Thin && c.speed == 0)
}

// vetSkipping reports whether a large copy may skip its holes. If so, it has set node in all.
func (d bitmaps) vetSkipping(copies []backupCopy) (isWorthIt bool, err error) {
	for _, c := range copies {
		if !isWorthIt && c.maySkipHoles() {
			size, err := diskSize(d.rpc, d.dom, c.dev)
			if err != nil {
				return false, err
			}
			isWorthIt = size >= skipHolesFrom
		}
	}
	if !isWorthIt {
		return false, nil
	}
	disks, nodes, err := d.listDisks()
	for i := range copies {
		c := &copies[i]
		c.node = topNode(nodes, disks[c.dev].Node)
		isWorthIt = isWorthIt && c.node != ""
	}
	return isWorthIt, err
}

// needsOwnJobs reports whether a job in pull mode has a copy that caching can't fill. A job of our own begins at a
// later instant than libvirt's, so all copies then get one.
func (p *pushing) needsOwnJobs() bool {
	return p.socket != "" && slices.ContainsFunc(p.copies, func(c backupCopy) bool { return !c.skipsHoles })
}

// begin starts the copies, and at the same instant a bitmap called mark in each disk that can have one, unless mark is
// "". With a mark, the caller must call forget afterwards, also after an error.
func (p *pushing) begin(rpc *golibvirt.Libvirt, mark string) error {
	d := bitmaps{rpc, p.dom}
	switch {
	case p.socket == "":
		return d.beginJob(p.copies, mark, encodeBackup(p.copies))
	case p.needsOwnJobs():
		return d.beginOwnJobs(p.copies, mark, serverXML(p.socket))
	}
	return d.beginPull(p.copies, mark, serverXML(p.socket))
}

// await follows begin, and returns once the targets are complete and closed. disks have the limits of the copies.
func (p *pushing) await(ctx context.Context, disks []hypervisor.DiskCopy, progress func(hypervisor.JobProgress)) error {
	if p.socket != "" {
		return p.h.whilePulling(ctx, p.dom, p.copies[0], func() error { return p.fill(ctx, disks, progress) })
	}
	for _, c := range p.copies {
		p.h.keepSparse(ctx, p.dom, c.Path, c.to)
	}
	defer p.h.pacePush(ctx, p.dom, disks)()
	return p.h.awaitCopy(ctx, func(rpc *golibvirt.Libvirt) (bool, error) { return pollBackup(rpc, p.dom, progress) })
}

// fill completes the targets of a job in pull mode.
func (p *pushing) fill(ctx context.Context, disks []hypervisor.DiskCopy, progress func(hypervisor.JobProgress)) error {
	if p.needsOwnJobs() {
		stop := p.h.pacePush(ctx, p.dom, disks)
		err := p.h.awaitCopy(ctx, func(rpc *golibvirt.Libvirt) (bool, error) {
			return bitmaps{rpc, p.dom}.pollOwnJobs(p.copies, progress)
		})
		if stop(); err != nil {
			return err
		}
	}
	for _, c := range p.copies {
		if !c.skipsHoles {
			continue
		}
		var layout *diskstream.Layout
		err := p.h.withExport(ctx, uuidText(p.dom.UUID), p.socket, c.dev, withAllocation, func(export *nbd.Client) error {
			layout = diskstream.NewLayout(export.Size())
			whole := &hypervisor.CopiedStride{Range: hypervisor.Range{Length: export.Size()}, Data: math.MaxInt64}
			return cacheData(ctx, export, layout, cmp.Or(p.stride, whole), sumOfLimits(disks), progress)
		})
		if err == nil && layout.DataBytes() > 0 {
			err = p.checkCached(ctx, c, layout.LastData())
		}
		if err == nil {
			err = p.h.onBitmaps(ctx, p.dom, func(d bitmaps) error { return d.checkPulling(p.copies) })
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// checkCached fails unless a copy's target itself has the data at an offset. NBD lets a server ignore requests to
// cache, and the copy would then pass for an empty disk. The export that this adds ends with libvirt's job.
func (p *pushing) checkCached(ctx context.Context, c backupCopy, offset int64) error {
	name := "np-cached-" + c.dev
	err := p.h.onBitmaps(ctx, p.dom, func(d bitmaps) error {
		node, err := d.targetNode(c)
		if err != nil {
			return err
		}
		return d.run("block-export-add",
			arguments{"type": "nbd", "id": name, "node-name": node, "name": name, "allocation-depth": true})
	})
	if err != nil {
		return err
	}
	return p.h.withExport(ctx, uuidText(p.dom.UUID), p.socket, name, []string{nbd.Depth}, func(export *nbd.Client) error {
		var depth uint32
		err := export.Extents(nbd.Depth, offset, 512, func(_, _ int64, layer uint32) { depth = layer })
		if err == nil && depth != 1 {
			err = fmt.Errorf("%w: QEMU was asked to copy the data of %s, and has left out that at byte %d",
				hypervisor.ErrRefused, c.Path, offset)
		}
		return err
	})
}

// cacheData finds the data of a stride of an export, and has QEMU copy it into the export's file, at a speed unless
// that is 0. It leaves alone what the file has already.
func cacheData(
	ctx context.Context, export *nbd.Client, layout *diskstream.Layout, stride *hypervisor.CopiedStride,
	bytesPerSecond int64, progress func(hypervisor.JobProgress),
) error {
	reported := time.Now()
	report := func(done, total int64) {
		if progress != nil && time.Since(reported) >= progressInterval/5 {
			progress(hypervisor.JobProgress{BytesTotal: total, BytesDone: done, BytesRemaining: total - done})
			reported = time.Now()
		}
	}
	if err := layout.FindUncached(export, stride, func(scanned int64) { report(scanned, export.Size()) }); err != nil {
		return err
	}
	total, due, last := layout.DataBytes(), time.Now(), int64(0)
	err := layout.Cache(export, func(done int64) error {
		if report(done, total); bytesPerSecond > 0 {
			if earliest := time.Now().Add(-time.Second); due.Before(earliest) { // A stall is not made up for.
				due = earliest
			}
			due, last = due.Add(time.Duration((done-last)*int64(time.Second)/bytesPerSecond)), done
			pause(ctx, time.Until(due))
		}
		return ctx.Err()
	})
	if err != nil {
		return err
	}
	return export.Flush()
}

// hasTunnels reports whether the host starts the connector that a tunnel needs. A job's instant can't be had again, so
// that must be known before.
func (h *host) hasTunnels(ctx context.Context, dom golibvirt.Domain) (bool, error) {
	if h.hasConnected.Load() {
		return true, nil
	}
	socket, err := h.privateSocket(ctx, dom, "unused.sock")
	if err == nil {
		err = h.withOwnSession(ctx, closeOnCancel, func(s *session) error {
			connector, err := h.startConnector(ctx, s, uuidText(dom.UUID), socket)
			if err != nil {
				return err
			}
			return s.rpc.DomainDestroy(connector)
		})
	}
	if isRefusal(err) {
		h.opts.Logger.Info("the host has no tunnels, so copies visit the holes of disks", "error", err)
		return false, nil
	}
	return err == nil, err
}
