package libvirt

import (
	"context"
	"maps"
	"slices"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// MeasureChanges implements hypervisor.Backups.
func (h *host) MeasureChanges(
	ctx context.Context, of hypervisor.Owner, disks []hypervisor.DiskCopy,
) (map[string]int64, error) {
	var paths []string
	for _, d := range disks {
		paths = append(paths, d.Path)
	}
	ctx = h.apartIfOnCeph(ctx, of.UUID, paths...)
	measured := make(chan map[string]int64, 1) // The work on a copier outlasts a cancelled call.
	err := h.withDisksOf(ctx, "measure the changes of", of, paths, func(dom golibvirt.Domain, open []openDisk) error {
		changes, err := queryPatiently(ctx, h, func(rpc *golibvirt.Libvirt) (map[string]int64, error) {
			copies := make([]backupCopy, len(open))
			for i := range open {
				copies[i] = newBackupCopy(open[i], disks[i])
			}
			return bitmaps{rpc, dom}.measure(copies)
		})
		measured <- changes
		return err
	})
	if err != nil {
		return nil, err
	}
	return <-measured, nil
}

// measure returns the dirty bytes of the copies that can be incremental, by their paths.
func (d bitmaps) measure(copies []backupCopy) (map[string]int64, error) {
	if err := d.vet(copies); err != nil {
		return nil, err
	}
	disks, nodes, err := d.listDisks()
	if err != nil {
		return nil, err
	}
	below := maps.Clone(nodes)
	for _, d := range disks {
		delete(below, topNode(nodes, d.Node))
	}
	changes := map[string]int64{}
	for _, c := range copies {
		all := nodes[topNode(nodes, disks[c.dev].Node)]
		if at := slices.IndexFunc(all, func(b bitmap) bool { return b.Name == c.since }); at >= 0 && c.since != "" {
			changes[c.Path] = all[at].DirtyBytes + countDirty(below, c.since)
		}
	}
	return changes, nil
}

// countDirty returns the dirty bytes of a mark in all of these nodes. A backing file keeps those from before it became
// one. QEMU's list doesn't say whose backing file a node is, so they count for each disk.
func countDirty(nodes map[string][]bitmap, mark string) (bytes int64) {
	for _, all := range nodes {
		for _, b := range all {
			if b.Name == mark {
				bytes += b.DirtyBytes
			}
		}
	}
	return bytes
}
