package libvirt

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
)

// bitmaps starts the backup jobs of an active domain and manages their dirty bitmaps.
//
// libvirt knows a bitmap as a checkpoint, and refuses to undefine or migrate some domains that have one. Checkpoints
// therefore exist only for the moment of a call that needs them. The bitmaps stay in the qcow2 files, where QEMU keeps
// them up to date, or flags them as inconsistent if it dies.
type bitmaps struct {
	rpc *golibvirt.Libvirt
	dom golibvirt.Domain
}

// backupCopy is one disk of a backup job.
type backupCopy struct {
	openDisk
	to    string // an empty qcow2 file
	since string // the bitmap of an incremental copy, or ""
}

// vet clears since in the copies whose bitmap is missing, inconsistent or no longer recording.
func (d bitmaps) vet(copies []backupCopy) error {
	if err := d.forget(); err != nil {
		return err
	}
	for i := range copies {
		c := &copies[i]
		if c.since == "" || c.ReadOnly { // A read-only disk can't get the next bitmap.
			c.since = ""
			continue
		}
		_, err := d.declare(c.since, golibvirt.DomainCheckpointCreateRedefineValidate, c.dev)
		if reply.Is(err) {
			c.since, err = "", nil
		}
		if err = errors.Join(err, d.forget()); err != nil {
			return err
		}
	}
	return nil
}

// begin starts a backup job for vetted copies, and at the same instant a bitmap called mark in each disk that can have
// one. The caller must call forget afterwards, also after an error.
func (d bitmaps) begin(copies []backupCopy, mark string) error {
	var since, markable, proven []string
	for _, c := range copies {
		if c.isMarkable() {
			markable = append(markable, c.dev)
		}
		if c.since != "" {
			proven = append(proven, c.dev)
		}
		if c.since != "" && !slices.Contains(since, c.since) {
			since = append(since, c.since)
			if _, err := d.declare(c.since, 0, c.dev); err != nil {
				return err
			}
		}
	}
	begin := func(devs []string) error {
		var checkpoint golibvirt.OptString
		if len(devs) > 0 {
			checkpoint = golibvirt.OptString{encodeCheckpoint(mark, false, devs)}
		}
		return d.rpc.DomainBackupBegin(d.dom, encodeBackup(copies), checkpoint,
			golibvirt.DomainBackupBeginReuseExternal)
	}
	err := begin(markable)
	if reply.IsAboutBitmap(err) && len(proven) < len(markable) {
		// A file of qcow2 version 2 can't hold one. Nothing has begun then.
		err = begin(proven)
	}
	if reply.HasCode(err, golibvirt.ErrOperationUnsupported) && len(markable) > 0 && len(proven) == 0 {
		err = begin(nil) // Bitmaps need libvirt 7.6 and QEMU 6.1, and full backups only libvirt 7.2.
	}
	return err
}

// declare tells libvirt of a bitmap that disks are supposed to have.
func (d bitmaps) declare(
	name string, flags golibvirt.DomainCheckpointCreateFlags, devs ...string,
) (golibvirt.DomainCheckpoint, error) {
	return d.rpc.DomainCheckpointCreateXML(d.dom, encodeCheckpoint(name, true, devs),
		uint32(golibvirt.DomainCheckpointCreateRedefine|flags))
}

// forget makes libvirt forget our checkpoints, and leaves their bitmaps alone. The domain may be off.
func (d bitmaps) forget() error {
	all, _, err := d.rpc.DomainListAllCheckpoints(d.dom, 1, 0)
	if reply.HasCode(err, golibvirt.ErrNoSupport) {
		return nil
	}
	for _, c := range all {
		if strings.HasPrefix(c.Name, hypervisor.MarkPrefix) {
			err = errors.Join(err, d.rpc.DomainCheckpointDelete(c, golibvirt.DomainCheckpointDeleteMetadataOnly))
		}
	}
	return err
}

// drop removes a bitmap from the disks that have it. It asks for each disk by itself, because libvirt removes it from
// none if one lacks it.
func (d bitmaps) drop(disks []openDisk, mark string) error {
	for _, disk := range disks {
		if !disk.isMarkable() {
			continue
		}
		c, err := d.declare(mark, 0, disk.dev)
		if err == nil {
			err = d.rpc.DomainCheckpointDelete(c, 0)
		}
		if reply.Is(err) {
			err = d.forget()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// bitmap is a dirty bitmap as QEMU describes it.
type bitmap struct {
	Name         string `json:"name"`
	Inconsistent bool   `json:"inconsistent"`
}

// dropBroken removes our inconsistent bitmaps from all disks.
func (d bitmaps) dropBroken() error {
	return d.dropWhere(func(_ string, b bitmap) bool { return b.Inconsistent })
}

// dropWhere removes those of our bitmaps that match. It asks QEMU itself, because libvirt can't list bitmaps.
func (d bitmaps) dropWhere(matches func(node string, b bitmap) bool) error {
	text, err := d.rpc.QEMUDomainMonitorCommand(d.dom, `{"execute":"query-named-block-nodes"}`, 0)
	if err != nil {
		return err
	}
	var answer struct {
		Nodes []struct {
			Name    string   `json:"node-name"`
			Bitmaps []bitmap `json:"dirty-bitmaps"`
		} `json:"return"`
	}
	if err := json.Unmarshal([]byte(text), &answer); err != nil {
		return fmt.Errorf("QEMU's list of disks: %w", err)
	}
	for _, node := range answer.Nodes {
		for _, b := range node.Bitmaps {
			if !matches(node.Name, b) || !strings.HasPrefix(b.Name, hypervisor.MarkPrefix) {
				continue
			}
			command, _ := json.Marshal(map[string]any{ // Texts always encode.
				"execute":   "block-dirty-bitmap-remove",
				"arguments": map[string]string{"node": node.Name, "name": b.Name},
			})
			if _, err := d.rpc.QEMUDomainMonitorCommand(d.dom, string(command), 0); err != nil {
				return err
			}
		}
	}
	return nil
}
