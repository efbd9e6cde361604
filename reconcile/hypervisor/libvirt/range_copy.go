package libvirt

import (
	"context"
	"errors"
	"fmt"
	"slices"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// CopyRange implements hypervisor.Ranges with an incremental backup in push mode, since a mark that has the range as its
// changes. Unlike a job in pull mode, that ends without a controller, and its file doesn't grow with the guest's writes.
func (h *host) CopyRange(
	ctx context.Context, id string, c hypervisor.RangeCopy, mark string, progress func(hypervisor.JobProgress),
) error {
	return h.withOpenDisks(ctx, "copy a range of", id, []string{c.Path}, func(dom golibvirt.Domain, open []openDisk) error {
		err := h.markRange(ctx, dom, open[0].dev, mark, c.Range)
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

// beginUnmarked starts an incremental backup job that sets no new mark. The caller must call forget afterwards.
func (d bitmaps) beginUnmarked(c backupCopy) error {
	if _, err := d.declare(c.since, 0, c.dev); err != nil {
		return err
	}
	return d.rpc.DomainBackupBegin(d.dom, encodeBackup([]backupCopy{c}), nil, golibvirt.DomainBackupBeginReuseExternal)
}

// rangeNode names a node without content, and its bitmap.
const rangeNode = "np-range"

// markRange gives a disk a new mark in which a range counts as changed. QEMU has no command that sets the bits of a
// bitmap. So the range is written in a node of the same size that discards its data, whose bitmap is then merged.
func (h *host) markRange(ctx context.Context, dom golibvirt.Domain, dev, mark string, r hypervisor.Range) error {
	remove := func(d bitmaps) error { return unlessRefused(d.run("blockdev-del", arguments{"node-name": rangeNode})) }
	if err := h.onBitmaps(ctx, dom, remove); err != nil { // An abandoned call may have left it.
		return err
	}
	err := h.onBitmaps(ctx, dom, func(d bitmaps) error {
		size, err := diskSize(d.rpc, dom, dev)
		if err == nil {
			err = d.run("blockdev-add", arguments{"driver": "null-co", "node-name": rangeNode, "size": size})
		}
		if err != nil {
			return err
		}
		return d.run("block-dirty-bitmap-add", arguments{"node": rangeNode, "name": rangeNode, "granularity": pieceBytes})
	})
	const mostWritten = 1 << 30 // by one command
	for at := r.Offset; at < r.End() && err == nil; at += mostWritten {
		err = h.onBitmaps(ctx, dom, func(d bitmaps) error {
			return d.run("human-monitor-command", arguments{
				"command-line": fmt.Sprintf(`qemu-io %s "write -q -z %d %d"`, rangeNode, at, min(mostWritten, r.End()-at)),
			})
		})
	}
	if err == nil {
		err = h.onBitmaps(ctx, dom, func(d bitmaps) error { return d.mergeRange(dev, mark, r.Length) })
	}
	return errors.Join(err, h.onBitmaps(ctx, dom, remove))
}

const pieceBytes = hypervisor.PieceBytes

// mergeRange adds the mark to a disk, with the bits of rangeNode. It checks their number, because the command that has
// set them reports no failure.
func (d bitmaps) mergeRange(dev, mark string, length int64) error {
	disks, nodes, err := d.listDisks()
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(nodes[rangeNode], func(b bitmap) bool { return b.DirtyBytes >= length }) {
		return fmt.Errorf("%w: QEMU has not marked the range", hypervisor.ErrUnsupported)
	}
	node := topNode(nodes, disks[dev].Node)
	return d.run("transaction", arguments{"actions": []arguments{
		{"type": "block-dirty-bitmap-add", "data": arguments{"node": node, "name": mark, "persistent": true}},
		{"type": "block-dirty-bitmap-merge", "data": arguments{
			"node": node, "target": mark, "bitmaps": []arguments{{"node": rangeNode, "name": rangeNode}},
		}},
	}})
}
