package libvirt

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
)

// CopyRange implements hypervisor.Ranges with an incremental backup in push mode, since a mark that has the range as its
// changes. Unlike a job in pull mode, that ends without a controller, and its file doesn't grow with the guest's writes.
func (h *host) CopyRange(
	ctx context.Context, id string, c hypervisor.RangeCopy, mark string, progress func(hypervisor.JobProgress),
) error {
	return h.withOpenDisks(ctx, "copy a range of", id, []string{c.Path}, func(dom golibvirt.Domain, open []openDisk) error {
		err := h.markRanges(ctx, dom, open[0].dev, mark, true, c.Range)
		if err == nil {
			err = h.do(ctx, func(rpc *golibvirt.Libvirt) error {
				return bitmaps{rpc, dom}.beginUnmarked(backupCopy{openDisk: open[0], to: c.To, since: mark})
			})
		}
		// The job has a bitmap of its own by now.
		err = errors.Join(err, h.onBitmaps(ctx, dom, func(d bitmaps) error {
			return errors.Join(d.forget(), d.dropWhere(func(_ string, b bitmap) bool { return b.Name == mark }))
		}))
		if isMonitorDenied(err) {
			return fmt.Errorf("%w: %v", hypervisor.ErrUnsupported, err)
		} else if err != nil {
			return err
		}
		return h.awaitCopy(ctx, func(rpc *golibvirt.Libvirt) (bool, error) { return pollBackup(rpc, dom, progress) })
	})
}

// CopyStride implements hypervisor.Ranges with a job in pull mode; see pushing.
func (h *host) CopyStride(
	ctx context.Context, of hypervisor.Owner, c hypervisor.RangeCopy, data int64, progress func(hypervisor.JobProgress),
) (hypervisor.CopiedStride, error) {
	p := &pushing{h: h, stride: &hypervisor.CopiedStride{Range: c.Range, Data: data}}
	err := h.withDisksOf(ctx, "copy a range of", of, []string{c.Path}, func(dom golibvirt.Domain, open []openDisk) error {
		p.dom, p.copies = dom, []backupCopy{{openDisk: open[0], to: c.To, skipsHoles: true}}
		hasTunnels, err := h.hasTunnels(ctx, dom)
		if err == nil && !hasTunnels {
			return fmt.Errorf("%w: it has no tunnels", hypervisor.ErrUnsupported)
		}
		if err == nil {
			p.socket, err = h.privateSocket(ctx, dom, rand.Text()[:16]+".sock") // No other guest may guess it.
		}
		if err == nil {
			err = h.onBitmaps(ctx, dom, func(d bitmaps) error { return p.begin(d.rpc, "") })
		}
		if reply.HasCode(err, golibvirt.ErrOperationUnsupported) {
			return fmt.Errorf("%w: %s: %s", hypervisor.ErrUnsupported, backupVersions, err)
		} else if err != nil {
			return err
		}
		return p.await(ctx, nil, progress)
	})
	if err != nil {
		return hypervisor.CopiedStride{}, err
	}
	return *p.stride, nil
}

// Stride implements hypervisor.Ranges.
func (h *host) Stride(data int64) int64 { return hypervisor.Stride(data) }

// MarkRanges implements hypervisor.Ranges.
func (h *host) MarkRanges(ctx context.Context, of hypervisor.Owner, m hypervisor.RangeMark) error {
	return h.withDisksOf(ctx, "mark", of, []string{m.Path}, func(dom golibvirt.Domain, open []openDisk) error {
		if !open[0].isMarkable() {
			return fmt.Errorf("%w: %s can hold no bitmap", hypervisor.ErrUnsupported, m.Path)
		}
		err := h.markRanges(ctx, dom, open[0].dev, m.Mark, len(m.Changed) == 0, m.Changed...)
		if isMonitorDenied(err) || len(m.Changed) == 0 && err != nil && unlessRefused(err) == nil { // as for version 2
			return fmt.Errorf("%w: %v", hypervisor.ErrUnsupported, err)
		}
		return err
	})
}

// beginUnmarked starts an incremental backup job that sets no new mark. The caller must call forget afterwards.
func (d bitmaps) beginUnmarked(c backupCopy) error {
	if _, err := d.declare(c.since, 0, c.dev); err != nil {
		return err
	}
	return d.rpc.DomainBackupBegin(d.dom, encodeBackup([]backupCopy{c}), nil, golibvirt.DomainBackupBeginReuseExternal)
}

// rangeNode names a node without content, and its bitmap.
const rangeNode = "np-range"

// markRanges has ranges count as changed in a mark of a disk, which may be a new one. QEMU has no command that sets the
// bits of a bitmap. So they are written in a node of the same size that discards its data, whose bitmap is then merged.
func (h *host) markRanges(
	ctx context.Context, dom golibvirt.Domain, dev, mark string, isNew bool, ranges ...hypervisor.Range,
) error {
	remove := func(d bitmaps) error { return unlessRefused(d.run("blockdev-del", arguments{"node-name": rangeNode})) }
	if err := h.onBitmaps(ctx, dom, remove); err != nil { // An abandoned call may have left it.
		return err
	}
	size, err := queryPatiently(ctx, h, func(rpc *golibvirt.Libvirt) (int64, error) {
		d := bitmaps{rpc, dom}
		size, err := diskSize(rpc, dom, dev)
		if err == nil {
			err = d.run("blockdev-add", arguments{"driver": "null-co", "node-name": rangeNode, "size": size})
		}
		if err != nil {
			return 0, err
		}
		return size, d.run("block-dirty-bitmap-add", arguments{"node": rangeNode, "name": rangeNode, "granularity": sliceBytes})
	})
	const mostWritten = 1 << 30 // by one command
	var length int64
	for _, r := range joinAdjacent(ranges) {
		for at, end := r.Offset, min(r.End(), size); at < end && err == nil; at += mostWritten {
			n := min(mostWritten, end-at)
			length, err = length+n, h.onBitmaps(ctx, dom, func(d bitmaps) error {
				return d.run("human-monitor-command", arguments{
					"command-line": fmt.Sprintf(`qemu-io %s "write -q -z %d %d"`, rangeNode, at, n),
				})
			})
		}
	}
	if err == nil {
		err = h.onBitmaps(ctx, dom, func(d bitmaps) error { return d.mergeRange(dev, mark, isNew, length) })
	}
	return errors.Join(err, h.onBitmaps(ctx, dom, remove))
}

func joinAdjacent(ranges []hypervisor.Range) (joined []hypervisor.Range) {
	for _, r := range ranges {
		if last := len(joined) - 1; last >= 0 && joined[last].End() == r.Offset {
			joined[last].Length += r.Length
		} else {
			joined = append(joined, r)
		}
	}
	return joined
}

const pieceBytes = hypervisor.PieceBytes

// mergeRange gives the mark of a disk the bits of rangeNode. It checks their number, because the command that has
// set them reports no failure.
func (d bitmaps) mergeRange(dev, mark string, isNew bool, length int64) error {
	disks, nodes, err := d.listDisks()
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(nodes[rangeNode], func(b bitmap) bool { return b.DirtyBytes >= length }) {
		return fmt.Errorf("%w: QEMU has not marked the range", hypervisor.ErrUnsupported)
	}
	node := topNode(nodes, disks[dev].Node)
	actions := []arguments{
		{"type": "block-dirty-bitmap-add", "data": arguments{"node": node, "name": mark, "persistent": true}},
		{"type": "block-dirty-bitmap-merge", "data": arguments{
			"node": node, "target": mark, "bitmaps": []arguments{{"node": rangeNode, "name": rangeNode}},
		}},
	}
	if !isNew {
		if actions = actions[1:]; !hasMark(nodes[node], mark) {
			return fmt.Errorf("%w: the bitmap %s is lost", hypervisor.ErrNotFound, mark)
		}
	}
	return d.run("transaction", arguments{"actions": actions})
}
