package libvirt

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
)

// migratedDisks describes the disks that a live migration copies, so that its cost can follow their data.
//
// Left to itself, QEMU counts a disk's holes against the bandwidth, and QEMU 10 allocates them in a raw copy. Both end
// if it may discard on its connection to the destination, and in the copy.
type migratedDisks struct {
	standAlone bool     // they are to be flattened, but a copy of their own clusters is complete
	qcow2Nodes []string // these may have bitmaps
	skipHoles  []string // the devices whose connection should allow discards
	sparseRaw  []string // the devices whose copy should allow them too
}

// detectZeroesSince is the first libvirt that can be told to allow discards on the connection.
const detectZeroesSince = 10_009_000

// readMigratedDisks describes req.CopyDisks. migratable is the XML to send, which has their paths but no chains.
func (h *host) readMigratedDisks(
	ctx context.Context, dom golibvirt.Domain, req hypervisor.MigrateRequest, migratable string,
) (migratedDisks, error) {
	all := migratedDisks{standAlone: req.Flatten}
	if len(req.CopyDisks) == 0 {
		return all, nil
	}
	devs, err := diskDevices(migratable, req.CopyDisks)
	if err != nil {
		return all, fmt.Errorf("%w: %w", hypervisor.ErrRefused, err)
	}
	text, err := h.readXML(ctx, dom, 0)
	if err != nil {
		return all, err
	}
	open, err := domainxml.LiveDisks(text)
	if err != nil {
		return all, err
	}
	for i, dev := range devs {
		disk, file := open[dev], req.CopyDisks[i]
		all.standAlone = all.standAlone && disk.StandsAlone && (disk.Format == "raw" || h.keepsZeros(ctx, file))
		if disk.Format == "qcow2" {
			all.qcow2Nodes = append(all.qcow2Nodes, disk.Node)
		}
		if !hypervisor.TypeOf(file).Traits().Files {
			continue
		}
		if disk.Format == "raw" {
			f, err := h.readImage(ctx, file, "raw")
			if err != nil && !isUnreadable(err) {
				return all, err
			}
			if f.Allocated >= f.FileBytes { // Its owner may have reserved the room.
				continue
			}
			all.sparseRaw = append(all.sparseRaw, dev)
		}
		if disk.Format == "raw" || req.BandwidthMiBps > 0 {
			all.skipHoles = append(all.skipHoles, dev)
		}
	}
	return all, nil
}

// keepsZeros reports whether a file is known to be qcow2 of version 3, in which a cluster that the guest zeroes stays
// allocated. Otherwise a copy of the allocated clusters could leave the data of an earlier try in its place.
func (h *host) keepsZeros(ctx context.Context, file string) bool {
	f, err := h.readImage(ctx, file, "qcow2")
	return err == nil && isQcow2(f.head) && binary.BigEndian.Uint32(f.head[4:]) >= 3
}

// dropMarks removes our bitmaps from the disks. libvirt would migrate them, and QEMU never switches over while 16 MiB
// for each TiB of their virtual size don't fit into the downtime. They are of no use in the copies.
func (h *host) dropMarks(ctx context.Context, dom golibvirt.Domain, disks migratedDisks) error {
	if len(disks.qcow2Nodes) == 0 {
		return nil
	}
	err := h.onBitmaps(ctx, dom, func(d bitmaps) error {
		return d.dropWhere(func(node string, _ bitmap) bool { return slices.Contains(disks.qcow2Nodes, node) })
	})
	if reply.Is(err) { // A host may deny access to the monitor, and most disks have no bitmap.
		h.opts.Logger.Warn("the bitmaps of backups may hold up a migration", "error", err)
		return nil
	}
	return err
}

// allowDiscards reopens the connections of a running migration's disks so that they allow discards, which a libvirt
// before detectZeroesSince can't be asked for. It returns the devices for which that failed, as it does before their
// copy has begun, and where libvirt puts no raw layer over the connection. Their copies are slower, but still right.
func (h *host) allowDiscards(ctx context.Context, dom golibvirt.Domain, devs []string) []string {
	return slices.DeleteFunc(slices.Clone(devs), func(dev string) bool {
		command := fmt.Sprintf(`{"execute":"blockdev-reopen","arguments":{"options":[{"driver":"raw",`+
			`"node-name":%q,"file":%q,"discard":"unmap"}]}}`, "migration-"+dev+"-format", "migration-"+dev+"-storage")
		return h.monitor(ctx, dom).Execute(command, &struct{}{}) == nil
	})
}
