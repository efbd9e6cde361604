package libvirt

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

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
	standAlone   bool             // they are to be flattened, but a copy of their own clusters is complete
	qcow2Nodes   map[string]int64 // these may have bitmaps; each has the size of its disk
	skipHoles    []string         // the devices whose connection should allow discards
	sparseRaw    []string         // the devices whose copy should allow them too
	preallocated []string         // the devices whose holes arrive as zeros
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
		var f imageFile
		if file := req.CopyDisks[i]; hypervisor.TypeOf(file).Traits().Files {
			if f, err = h.readImage(ctx, file, open[dev].Format); err != nil && !isUnreadable(err) {
				return all, err
			}
		}
		all.add(dev, open[dev], &f, req)
	}
	return all, nil
}

// add adds a disk. f is zero if that is no file, or can't be read.
func (m *migratedDisks) add(dev string, disk domainxml.LiveDisk, f *imageFile, req hypervisor.MigrateRequest) {
	if disk.Format == "raw" {
		if f.Allocated < f.FileBytes { // Otherwise its owner may have reserved the room.
			m.sparseRaw, m.skipHoles = append(m.sparseRaw, dev), append(m.skipHoles, dev)
		}
		return
	}
	// Before version 3, a cluster that the guest zeroes is deallocated, and would keep the data of an earlier try.
	m.standAlone = m.standAlone && disk.StandsAlone && f.header.Version >= 3
	if disk.Format == "qcow2" {
		if m.qcow2Nodes == nil {
			m.qcow2Nodes = map[string]int64{}
		}
		m.qcow2Nodes[disk.Node] = f.Bytes
	}
	if f.isPreallocated() {
		m.preallocated = append(m.preallocated, dev)
	}
	if f.isPreallocated() || f.FileBytes > 0 && req.BandwidthMiBps > 0 {
		m.skipHoles = append(m.skipHoles, dev)
	}
}

// keepThin changes the live XML for the destination so that the copies store no zeros.
func (m *migratedDisks) keepThin(live string) (string, error) {
	live, err := domainxml.SetDriverOption(live, m.sparseRaw, "discard", "unmap")
	if err != nil {
		return "", err
	}
	return domainxml.SetDriverOption(live, m.preallocated, "detect_zeroes", "unmap")
}

// cutDiskConnections closes the connections over which a migration copies disks. libvirt closes them in good order
// before it resumes a guest, which takes until TCP gives up if the network is down. It needs QEMU 6.0.
func (h *host) cutDiskConnections(ctx context.Context, dom golibvirt.Domain) error {
	var instances []map[string]string
	if err := h.monitor(ctx, dom).Execute(`{"execute":"query-yank"}`, &instances); err != nil {
		return err
	}
	instances = slices.DeleteFunc(instances, func(one map[string]string) bool {
		return one["type"] != "block-node" || !strings.HasPrefix(one["node-name"], "migration-")
	})
	list, _ := json.Marshal(instances) // Texts always encode.
	return h.monitor(ctx, dom).Execute(fmt.Sprintf(`{"execute":"yank","arguments":{"instances":%s}}`, list), &struct{}{})
}

// dropMarks removes our bitmaps from the disks, but those that are kept, because libvirt migrates all. It returns the
// bytes that QEMU counts for the kept ones.
func (h *host) dropMarks(
	ctx context.Context, dom golibvirt.Domain, disks migratedDisks, kept []string,
) (int64, error) {
	if len(disks.qcow2Nodes) == 0 {
		return 0, nil
	}
	bytes, err := queryPatiently(ctx, h, func(rpc *golibvirt.Libvirt) (bytes int64, err error) {
		d := bitmaps{rpc, dom}
		live, nodes, err := d.listDisks()
		for _, disk := range live {
			if _, isCopied := disks.qcow2Nodes[disk.Node]; isCopied && err == nil {
				err = d.passMarksUp(disk, nodes)
			}
		}
		if err != nil { // A part of a mark would pass for the whole.
			return 0, fmt.Errorf("%w: the bitmaps can't be prepared: %v", hypervisor.ErrRefused, err)
		}
		err = d.dropWhere(func(node string, b bitmap) bool {
			size, isCopied := disks.qcow2Nodes[node]
			stays := slices.Contains(kept, b.Name) && !b.Inconsistent
			if stays && isCopied {
				bytes += size / markGranularity
			}
			return isCopied && !stays
		})
		return bytes, err
	})
	if reply.Is(err) { // A host may deny access to the monitor, and most disks have no bitmap.
		h.opts.Logger.Warn("the bitmaps of backups may hold up a migration", "error", err)
		return 0, nil
	}
	return bytes, err
}

// allowDiscards reopens the connections of a running migration's disks so that they allow discards, which a libvirt
// before detectZeroesSince can't be asked for. It returns the devices for which that failed, as it does before their
// copy has begun, and where libvirt puts no raw layer over the connection. Their copies are slower, but still right.
func (h *host) allowDiscards(ctx context.Context, dom golibvirt.Domain, devs []string) []string {
	return slices.DeleteFunc(slices.Clone(devs), func(dev string) bool {
		command := fmt.Sprintf(`{"execute":"blockdev-reopen","arguments":{"options":[{"driver":"raw",`+
			`"node-name":%q,"file":%q,"discard":"unmap","detect-zeroes":"unmap"}]}}`,
			"migration-"+dev+"-format", "migration-"+dev+"-storage")
		return h.monitor(ctx, dom).Execute(command, &struct{}{}) == nil
	})
}
