package libvirt

import (
	"encoding/xml"
	"errors"
	"fmt"
	"slices"
	"strings"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
)

// A raw disk has no room for a bitmap, and libvirt uses none that isn't stored (qemuBlockBitmapChainIsValid). Its marks
// are therefore set through the monitor, and live in QEMU's node of the disk. Whatever lets another QEMU write to the
// disk also ends that node, so a mark that exists has seen every write. libvirt migrates and mirrors the disk without
// them.
//
// No call both begins libvirt's job and sets such a mark. The new mark is set before the job's instant and the old one
// is read after it, so each can only name too many blocks.

// markGranularity is the size of the blocks that a mark tells apart. A mark takes up to 2 MiB for each TiB of its disk.
const markGranularity = 64 << 10

// arguments are those of a QMP command.
type arguments = map[string]any

func (d bitmaps) run(command string, with arguments) error {
	return monitor(d).execute(command, with, new(any))
}

// list returns all of QEMU's nodes by name, with their bitmaps. libvirt can't list those.
func (d bitmaps) list() (map[string][]bitmap, error) {
	var all []struct {
		Name    string   `json:"node-name"`
		Bitmaps []bitmap `json:"dirty-bitmaps"`
	}
	err := monitor(d).execute("query-named-block-nodes", arguments{}, &all)
	nodes := map[string][]bitmap{}
	for _, node := range all {
		nodes[node.Name] = node.Bitmaps
	}
	return nodes, err
}

// listDisks returns the domain's disks by device, and the result of list, which is empty if the monitor is denied.
func (d bitmaps) listDisks() (map[string]domainxml.LiveDisk, map[string][]bitmap, error) {
	text, err := d.rpc.DomainGetXMLDesc(d.dom, 0)
	if err != nil {
		return nil, nil, err
	}
	disks, err := domainxml.LiveDisks(text)
	if err != nil {
		return nil, nil, err
	}
	nodes, err := d.list()
	if isMonitorDenied(err) {
		err = nil
	}
	return disks, nodes, err
}

func hasMark(all []bitmap, mark string) bool {
	return slices.ContainsFunc(all, func(b bitmap) bool { return b.Name == mark && b.Recording && !b.Inconsistent })
}

// usesMemory reports whether the copy is incremental by a mark that libvirt doesn't know.
func (c backupCopy) usesMemory() bool { return c.inMemory && c.since != "" }

// vetInMemory is vet for marks in memory. If any copy wants one, it sets node in all.
func (d bitmaps) vetInMemory(copies []backupCopy) error {
	if !slices.ContainsFunc(copies, func(c backupCopy) bool { return c.inMemory }) {
		return nil
	}
	disks, nodes, err := d.listDisks()
	if err != nil {
		return err
	}
	for i := range copies {
		c := &copies[i]
		c.node = topNode(nodes, disks[c.dev].Node)
		if c.inMemory && !hasMark(nodes[c.node], c.since) {
			c.since = ""
		}
		c.inMemory = c.inMemory && c.node != ""
	}
	return nil
}

// topNode returns a disk's format node, the one that stands in for it, or "". Since libvirt 10, a raw disk has none.
func topNode(nodes map[string][]bitmap, format string) string {
	for _, layer := range []string{"format", "slice-sto", "storage"} {
		name := strings.TrimSuffix(format, "format") + layer
		if _, exists := nodes[name]; exists {
			return name
		}
	}
	return ""
}

// markInMemory sets the mark in the vetted disks that keep it in memory. It must precede the instant of the backup.
func (d bitmaps) markInMemory(copies []backupCopy, mark string) error {
	for _, c := range copies {
		if !c.inMemory {
			continue
		}
		err := d.run("block-dirty-bitmap-add", arguments{"node": c.node, "name": mark, "granularity": markGranularity})
		if err != nil {
			return err
		}
	}
	return nil
}

// exportChanges follows beginPull. It exports the disks that use a mark in memory as libvirt has exported the others:
// under the name of the device, with the bitmap backup-DEVICE.
func (d bitmaps) exportChanges(copies []backupCopy) error {
	for _, c := range copies {
		if c.usesMemory() {
			if err := d.exportMark(c, c.since, c.dev, exportedBitmap(c)); err != nil {
				return err
			}
		}
	}
	return nil
}

// exportMark exports a disk of a job in pull mode once more, with a copy of a vetted mark that no longer changes. Both
// end with libvirt's job.
func (d bitmaps) exportMark(c backupCopy, mark, export, bitmap string) error {
	node, err := d.targetNode(c)
	if err != nil {
		return err
	}
	disks, nodes, err := d.listDisks()
	if err != nil {
		return err
	}
	parts := append(partsBelow(disks[c.dev], nodes, mark), arguments{"node": topNode(nodes, disks[c.dev].Node), "name": mark})
	err = d.run("transaction", arguments{"actions": []arguments{
		{"type": "block-dirty-bitmap-add", "data": arguments{
			"node": node, "name": bitmap, "granularity": markGranularity, "disabled": true,
		}},
		{"type": "block-dirty-bitmap-merge", "data": arguments{"node": node, "target": bitmap, "bitmaps": parts}},
	}})
	if err != nil {
		return err
	}
	return d.run("block-export-add", arguments{
		"type": "nbd", "id": "np-" + export, "node-name": node, "name": export, "bitmaps": []string{bitmap},
	})
}

// targetNode returns the node in which libvirt's running job in pull mode has opened c.to.
func (d bitmaps) targetNode(c backupCopy) (string, error) {
	text, err := d.rpc.DomainBackupGetXMLDesc(d.dom, 0)
	if err != nil {
		return "", err
	}
	var job backupXML
	if err := xml.Unmarshal([]byte(text), &job); err != nil {
		return "", fmt.Errorf("backup XML: %w", err)
	}
	for _, disk := range job.Disks {
		if disk.Name == c.dev && disk.Index != "" && disk.Scratch != nil && disk.Scratch.File == c.to {
			return "libvirt-" + disk.Index + "-format", nil
		}
	}
	return "", fmt.Errorf("%w: the backup job doesn't have %s", hypervisor.ErrAborted, c.to)
}

// dropFromMemory removes those of the marks that are in memory.
func (d bitmaps) dropFromMemory(marks []string) error {
	err := d.dropWhere(func(_ string, b bitmap) bool { return !b.Persistent && slices.Contains(marks, b.Name) })
	if isMonitorDenied(err) {
		return nil
	}
	return err
}

// isMonitorDenied reports whether a host lets nobody use QEMU's monitor. Its raw disks then have no marks.
func isMonitorDenied(err error) bool {
	return reply.HasCode(err, golibvirt.ErrAccessDenied, golibvirt.ErrOperationDenied, golibvirt.ErrNoSupport)
}

// unlessRefused drops QEMU's refusal of a command, and keeps other errors.
func unlessRefused(err error) error {
	if errors.Is(err, hypervisor.ErrAborted) {
		return nil
	}
	return err
}
