package sim

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// documentOf returns a definition as a hypervisor.Found.Document, and its digest.
func documentOf(def hypervisor.Definition) (document []byte, digest string) {
	def.Stamp = hypervisor.Stamp{}
	document, _ = json.Marshal(def) // plain data
	sum := sha256.Sum256(document)
	return document, hex.EncodeToString(sum[:])
}

// InspectDomain describes a domain. A disk under /dev is a block device, which ties the domain to its host.
func (c *conn) InspectDomain(ctx context.Context, uuid string) (hypervisor.Found, error) {
	return call(ctx, c, "InspectDomain", func(*txn) (hypervisor.Found, error) {
		d, err := c.host.findDomain(uuid)
		if err != nil {
			return hypervisor.Found{}, err
		}
		def := &d.Def
		f := hypervisor.Found{
			VirtType: def.VirtType, Arch: def.Arch, Machine: def.Machine, CPU: def.CPU, VCPUs: def.VCPUs,
			MemoryMiB: def.MemoryMiB,
		}
		f.Document, f.Digest = documentOf(*def)
		for i, disk := range def.Disks {
			found := c.inspectDisk(disk)
			if found.Target = "vd" + string(rune('a'+i)); found.Block {
				f.Obstacles = append(f.Obstacles, hypervisor.Obstacle{
					Prevents: hypervisor.CanMove, Why: found.Target + " is the block device " + disk.Path,
				})
			}
			f.Disks = append(f.Disks, found)
		}
		for _, n := range def.NICs {
			f.NICs = append(f.NICs, hypervisor.FoundNIC{
				MAC: n.MAC, Type: string(n.Kind), Source: n.Source, Model: n.Model, Mode: n.Mode, VLAN: n.VLAN,
			})
		}
		return f, nil
	})
}

// BackingFiles returns the files on which a domain's disks stand.
func (c *conn) BackingFiles(ctx context.Context, uuid string) (files []string, err error) {
	found, err := c.InspectDomain(ctx, uuid)
	for _, d := range found.Disks {
		files = append(files, d.Backing...)
	}
	return files, err
}

func (c *conn) inspectDisk(disk hypervisor.Disk) hypervisor.FoundDisk {
	found := hypervisor.FoundDisk{
		Path: disk.Path, Format: disk.Format, CDROM: disk.CDROM, ReadOnly: disk.ReadOnly,
		Block: strings.HasPrefix(disk.Path, "/dev/"),
	}
	_, v := c.world.findDisk(c.host, disk.Path)
	if found.Missing = v == nil && !found.Block; v != nil {
		found.Bytes = v.Bytes
	}
	for v != nil && v.BackingPath != "" && !slices.Contains(found.Backing, v.BackingPath) {
		found.Backing = append(found.Backing, v.BackingPath)
		_, v = c.world.findDisk(c.host, v.BackingPath)
	}
	return found
}

// amended returns the definition of an adopted guest, edited to agree with want.
func (h *host) amended(want hypervisor.Definition) (hypervisor.Definition, error) {
	var def hypervisor.Definition
	if d := h.domains[want.UUID]; d != nil {
		def = cloneDefinition(d.Def)
	} else if err := json.Unmarshal(want.Found, &def); err != nil {
		return def, fmt.Errorf("domain %s: %w: its definition isn't known", want.Name, hypervisor.ErrRefused)
	}
	def.Stamp, def.VCPUs, def.MemoryMiB = want.Stamp, want.VCPUs, want.MemoryMiB
	isVolume := func(d hypervisor.Disk) bool { return d.Role == hypervisor.DiskVolume }
	def.Disks = slices.DeleteFunc(def.Disks, isVolume)
	for i := range def.Disks {
		d := &def.Disks[i]
		if at := slices.IndexFunc(want.Renames, func(r hypervisor.DiskRename) bool { return r.From == d.Path }); at >= 0 {
			d.Path = want.Renames[at].To
			if at = slices.IndexFunc(want.Disks, func(w hypervisor.Disk) bool { return w.Path == d.Path }); at >= 0 {
				d.Format = want.Disks[at].Format
			}
		}
		if at := slices.IndexFunc(want.Disks, func(w hypervisor.Disk) bool { return w.Path == d.Path }); at >= 0 {
			d.Format = want.Disks[at].Format
		}
	}
	for _, d := range want.Disks {
		if isVolume(d) {
			def.Disks = append(def.Disks, d)
		}
	}
	def.NICs = slices.DeleteFunc(def.NICs, func(n hypervisor.NIC) bool { return slices.Contains(want.DropMACs, n.MAC) })
	for _, n := range want.NICs {
		if at := slices.IndexFunc(def.NICs, func(had hypervisor.NIC) bool { return had.MAC == n.MAC }); at >= 0 {
			def.NICs[at] = n
		} else {
			def.NICs = append(def.NICs, n)
		}
	}
	return def, nil
}
