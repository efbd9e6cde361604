package libvirt

import (
	"context"
	"encoding/json"
	"encoding/xml"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	golibvirt "github.com/digitalocean/go-libvirt"
	"github.com/google/uuid"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/storagexml"
)

// libvirt can't take or delete a snapshot in Ceph, but QEMU can, through its monitor.

// SnapshotDisks implements hypervisor.Snapshots.
func (h *host) SnapshotDisks(
	ctx context.Context, of hypervisor.Owner, disks []hypervisor.DiskCopy, progress func(hypervisor.JobProgress),
) (quiesced bool, err error) {
	id := of.UUID
	var paths, readOnly []string
	for _, d := range disks {
		paths = append(paths, d.Path)
	}
	ctx = h.apartIfOnCeph(ctx, id, paths...)
	err = h.withDisksOf(ctx, "snapshot", of, paths, func(dom golibvirt.Domain, open []openDisk) (err error) {
		var copies []backupCopy
		var layers []hypervisor.Layer
		names := map[string]string{}
		for i, d := range disks {
			if d.Overlays {
				layers = append(layers, hypervisor.Layer{Base: d.Path, Top: d.To})
			} else if name := d.InstantName(); name != "" && open[i].ReadOnly {
				readOnly = append(readOnly, d.To)
			} else if name != "" {
				names[open[i].dev] = name
			} else {
				copies = append(copies, backupCopy{openDisk: open[i], to: d.To})
			}
		}
		push, err := h.preparePush(ctx, dom, copies)
		if err != nil {
			return err
		}
		calls := takingSnapshots(dom, names)
		if len(layers) > 0 {
			add, err := h.prepareOverlays(ctx, of, dom, layers)
			if err != nil {
				return err
			}
			calls = append(calls, add)
		}
		if len(copies) > 0 {
			calls = append(calls, func(rpc *golibvirt.Libvirt) error { return push.begin(rpc, "") })
		}
		quiesced, err = h.whileQuiesced(ctx, dom, func() error { return h.callAtOneInstant(ctx, dom, calls) })
		if len(layers) > 0 && of.Lone == nil && err == nil { // A copier's locks still keep the guest from starting on the bases.
			h.forgetDomain(dom)
			err = h.pointAtTops(ctx, id, layers...)
		}
		if err != nil || len(copies) == 0 {
			return err
		}
		return push.await(ctx, nil, progress)
	})
	// QEMU takes no snapshot of a disk that it has read-only. Such a disk doesn't change, so a later instant will do.
	for _, snapshot := range readOnly {
		if err == nil {
			err = h.SnapshotVolume(ctx, id, snapshot)
		}
	}
	return quiesced, err
}

// takingSnapshots returns the call that takes instant snapshots with some names, if there are any.
func takingSnapshots(dom golibvirt.Domain, names map[string]string) (calls []func(*golibvirt.Libvirt) error) {
	if len(names) > 0 {
		calls = append(calls, func(rpc *golibvirt.Libvirt) error { return monitor{rpc, dom}.takeSnapshots(names) })
	}
	return calls
}

// prepareOverlays is prepareLayers for dom, which is the domain of an owner or its copier.
func (h *host) prepareOverlays(
	ctx context.Context, of hypervisor.Owner, dom golibvirt.Domain, layers []hypervisor.Layer,
) (func(*golibvirt.Libvirt) error, error) {
	guest, err := domainRef(of.UUID)
	if err == nil && of.Lone == nil && guest.UUID != dom.UUID {
		err = h.checkUnsaved(ctx, guest)
	}
	if err != nil {
		return nil, err
	}
	d, err := h.readLayered(ctx, dom)
	if err != nil {
		return nil, err
	}
	return h.prepareLayers(ctx, d, layers)
}

// callAtOneInstant makes calls that each take some disks. If there are several, the guest stands still in between.
func (h *host) callAtOneInstant(ctx context.Context, dom golibvirt.Domain, calls []func(*golibvirt.Libvirt) error) error {
	return h.doWithTimeout(ctx, flushPatience, func(rpc *golibvirt.Libvirt) (err error) {
		power, _, err := rpc.DomainGetState(dom, 0)
		if err == nil && len(calls) > 1 && golibvirt.DomainState(power) == golibvirt.DomainRunning {
			if err = rpc.DomainSuspend(dom); err == nil {
				defer func() { err = errors.Join(err, rpc.DomainResume(dom)) }()
			}
		}
		for _, call := range calls {
			if err == nil {
				err = call(rpc)
			}
		}
		return err
	})
}

// SnapshotVolume implements hypervisor.Snapshots.
func (h *host) SnapshotVolume(ctx context.Context, id, snapshot string) error {
	volume, name, _ := strings.Cut(snapshot, "@")
	return h.failChange("take "+snapshot, h.withMonitor(ctx, copierID(id), volume, func(m monitor) error {
		return m.takeSnapshots(map[string]string{domainxml.CopierDisk(0): name})
	}))
}

// DeleteSnapshot implements hypervisor.Snapshots. The copier writes no data, so a guest may have the volume meanwhile.
func (h *host) DeleteSnapshot(ctx context.Context, snapshot string) error {
	volume, name, _ := strings.Cut(snapshot, "@")
	err := h.withMonitor(ctx, h.helperID(), volume, func(m monitor) error {
		nodes, err := m.listNodes()
		node := nodes[domainxml.CopierDisk(0)]
		if err == nil && node.Name == "" {
			err = fmt.Errorf("%w: QEMU doesn't list %s", hypervisor.ErrRefused, volume)
		}
		if err != nil || !slices.Contains(node.Image.Snapshots, nodeSnapshot{name}) {
			return err
		}
		return m.execute("blockdev-snapshot-delete-internal-sync",
			map[string]any{"device": node.Name, "name": name}, new(any))
	})
	if err != nil {
		_, readErr := h.GetVolume(ctx, hypervisor.Pool{Path: path.Dir(volume), Shared: true}, path.Base(volume))
		if errors.Is(readErr, hypervisor.ErrNotFound) {
			return nil
		}
	}
	return h.failChange("delete "+snapshot, err)
}

// withMonitor calls fn with the monitor of a copier that has a volume.
func (h *host) withMonitor(ctx context.Context, id uuid.UUID, volume string, fn func(monitor) error) error {
	ctx = h.apartIfOnCeph(ctx, id.String(), volume)
	return h.withCopier(ctx, id, []domainxml.CopierSource{{Path: volume, Format: "raw"}}, func(dom golibvirt.Domain) error {
		_, err := queryPatiently(ctx, h, func(rpc *golibvirt.Libvirt) (struct{}, error) {
			return struct{}{}, fn(monitor{rpc, dom})
		})
		return err
	})
}

// monitor is the QMP monitor of an active domain.
type monitor struct {
	rpc *golibvirt.Libvirt
	dom golibvirt.Domain
}

func (m monitor) execute(command string, arguments map[string]any, result any) error {
	request, _ := json.Marshal(map[string]any{"execute": command, "arguments": arguments}) // Texts always encode.
	send := func(text string) (string, error) { return m.rpc.QEMUDomainMonitorCommand(m.dom, text, 0) }
	return storagexml.Monitor(send).Execute(string(request), result)
}

// blockNode is the topmost node of a disk in QEMU.
type blockNode struct {
	Name  string `json:"node-name"`
	Image struct{ Snapshots []nodeSnapshot }
}

type nodeSnapshot struct{ Name string }

// listNodes returns the nodes of the disks by their targets, such as vda. QEMU knows a device by libvirt's alias.
func (m monitor) listNodes() (map[string]blockNode, error) {
	var doc struct {
		Disks []struct {
			Target struct {
				Dev string `xml:"dev,attr"`
			} `xml:"target"`
			Alias struct {
				Name string `xml:"name,attr"`
			} `xml:"alias"`
		} `xml:"devices>disk"`
	}
	var devices []struct {
		QDev     string
		Inserted blockNode
	}
	text, err := m.rpc.DomainGetXMLDesc(m.dom, 0)
	if err == nil {
		err = xml.Unmarshal([]byte(text), &doc)
	}
	if err == nil {
		err = m.execute("query-block", map[string]any{}, &devices)
	}
	nodes := map[string]blockNode{}
	for _, d := range doc.Disks {
		for _, device := range devices {
			if slices.Contains(strings.Split(device.QDev, "/"), d.Alias.Name) {
				nodes[d.Target.Dev] = device.Inserted
			}
		}
	}
	return nodes, err
}

// takeSnapshots takes a snapshot of each target under its name. A transaction holds back the writes to a disk from its
// snapshot until the last one, so all show the same instant.
func (m monitor) takeSnapshots(names map[string]string) error {
	nodes, err := m.listNodes()
	if err != nil {
		return err
	}
	var actions []any
	for _, dev := range slices.Sorted(maps.Keys(names)) {
		actions = append(actions, map[string]any{
			"type": "blockdev-snapshot-internal-sync",
			"data": map[string]string{"device": nodes[dev].Name, "name": names[dev]},
		})
	}
	return m.execute("transaction", map[string]any{"actions": actions}, new(any))
}
