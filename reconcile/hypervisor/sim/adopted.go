package sim

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// documentOf returns a definition as a hypervisor.Found.Document, and its digest.
func documentOf(def hypervisor.Definition) (document []byte, digest string) {
	def.Stamp = hypervisor.Stamp{}
	document, _ = json.Marshal(def) // plain data
	sum := sha256.Sum256(document)
	return document, hex.EncodeToString(sum[:])
}

// InspectDomain describes a domain. A block device has no identity, so outside a pool it ties the domain to its host.
func (c *conn) InspectDomain(ctx context.Context, uuid string) (hypervisor.Found, error) {
	return call(ctx, c, "InspectDomain", func(*txn) (hypervisor.Found, error) {
		d, err := c.host.findDomain(uuid)
		if err != nil {
			return hypervisor.Found{}, err
		}
		def := &d.Def
		f := hypervisor.Found{
			VirtType: def.VirtType, Arch: def.Arch, Machine: def.Machine, CPU: def.CPU, VCPUs: def.VCPUs,
			MemoryMiB: def.MemoryMiB, TPM: tpmOf(def).Version,
		}
		if hypervisor.IsNovaName(def.Name) {
			f.Nova, f.Managers = &hypervisor.NovaServer{}, []hypervisor.Manager{{Name: spec.Nova, Forbids: true}}
		}
		f.Document, f.Digest = documentOf(*def)
		if d.Power.Active() {
			f.Running = f.Document
		}
		for i, disk := range def.Disks {
			found := c.inspectDisk(disk)
			found.Target = targetOf(i)
			if hypervisor.TypeOf(disk.Path) == spec.PoolRBD {
				found.Ceph = &hypervisor.CephLogin{Monitors: []string{"ceph.invalid"}}
				if c.logins != nil {
					login, _ := c.logins(ctx, path.Dir(disk.Path))
					found.Ceph.Monitors = append(found.Ceph.Monitors, login.Monitors...)
				}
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

func targetOf(i int) string { return "vd" + string(rune('a'+i)) }

// InspectDisks describes the disks of a domain. Simulated files hold no snapshots, and have no data files.
func (c *conn) InspectDisks(ctx context.Context, uuid string) (hypervisor.Found, error) {
	return call(ctx, c, "InspectDisks", func(*txn) (f hypervisor.Found, err error) {
		d, err := c.host.findDomain(uuid)
		if err != nil {
			return f, err
		}
		for i, disk := range d.Def.Disks {
			f.Disks = append(f.Disks, c.inspectDisk(disk))
			f.Disks[i].Target = targetOf(i)
		}
		return f, nil
	})
}

// BackingFiles returns the files that a domain uses beside its writable disks.
func (c *conn) BackingFiles(ctx context.Context, uuid string) ([]string, error) {
	return call(ctx, c, "BackingFiles", func(*txn) (files []string, err error) {
		d, err := c.host.findDomain(uuid)
		if err != nil {
			return nil, err
		}
		files = append(files, nvramPath(&d.Def))
		for _, disk := range d.Def.Disks {
			if files = append(files, c.inspectDisk(disk).Backing...); disk.CDROM {
				files = append(files, disk.Path)
			}
		}
		for _, drive := range d.Def.Drives {
			files = append(files, drive.Path)
		}
		slices.Sort(files)
		return slices.DeleteFunc(slices.Compact(files), func(file string) bool { return file == "" }), nil
	})
}

// SampleFile returns the length of a file.
func (c *conn) SampleFile(ctx context.Context, path string) (string, error) {
	return call(ctx, c, "SampleFile", func(*txn) (string, error) {
		if sample := c.inspectDisk(hypervisor.Disk{Path: path}).Sample; sample != "" {
			return sample, nil
		}
		return "", fmt.Errorf("%s: %w", path, hypervisor.ErrNotFound)
	})
}

// CheckArrival looks for the files of the disks that a domain doesn't bring along.
func (c *conn) CheckArrival(ctx context.Context, a hypervisor.Arrival) ([]hypervisor.Obstacle, error) {
	return call(ctx, c, "CheckArrival", func(*txn) (lacks []hypervisor.Obstacle, err error) {
		var def hypervisor.Definition
		if err := json.Unmarshal(a.Document, &def); err != nil {
			return nil, fmt.Errorf("%w: the definition: %w", hypervisor.ErrUnsupported, err)
		}
		for i, disk := range def.Disks {
			found := c.inspectDisk(disk)
			for _, file := range append([]string{disk.Path}, found.Backing...) {
				if _, v := c.world.findDisk(c.host, file); v == nil && !found.Block &&
					!slices.Contains(a.Brought, targetOf(i)) && !slices.Contains(a.Brought, disk.Path) {
					cure := "put it on shared storage, or copy it there"
					if file == disk.Path && !found.ReadOnly && !found.CDROM {
						cure = hypervisor.AdviseMounting(file)
					}
					lacks = append(lacks, hypervisor.Obstacle{
						Prevents: hypervisor.CanMove, Why: "lacks " + file + ", which " + targetOf(i) + " needs",
						Cure: cure,
					})
				}
			}
		}
		return lacks, nil
	})
}

// TryStart makes the checks of StartDomain, whose faults apply to it too.
func (c *conn) TryStart(ctx context.Context, uuid string) error {
	return c.updateDomain(ctx, "StartDomain", uuid, func(t *txn, d *domain) error {
		if d.Power.Active() {
			return fmt.Errorf("%w: it is %s", hypervisor.ErrState, d.Power)
		}
		for _, lock := range t.w.locksOf(c.host, &d.Def) {
			if has, taken := t.w.guests.locks[lock]; taken && t.w.isLockedOut(c.host, lock, has) {
				return fmt.Errorf("%w: failed to get \"write\" lock on %s", hypervisor.ErrLocked, lock.path)
			}
		}
		t.replyDelay = t.w.memoryTime(d.Def.MemoryMiB)
		return t.w.checkBootable(t, c.host, &d.Def, false)
	})
}

func (c *conn) inspectDisk(disk hypervisor.Disk) hypervisor.FoundDisk {
	found := hypervisor.FoundDisk{
		Path: disk.Path, Format: disk.Format, CDROM: disk.CDROM, ReadOnly: disk.ReadOnly,
		Block: strings.HasPrefix(disk.Path, "/dev/") || hypervisor.TypeOf(disk.Path) == spec.PoolRBD,
	}
	_, v := c.world.findDisk(c.host, disk.Path)
	found.Missing = v == nil && !found.Block
	if v != nil {
		found.Bytes, found.Sample = v.Bytes, strconv.FormatInt(v.fileBytes(), 10)
	}
	if found.Block {
		found.Sample = ""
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
	if h.domains[want.UUID] == nil && hypervisor.IsNovaName(def.Name) {
		def.Name = want.Name
	}
	def.Stamp, def.VCPUs, def.MemoryMiB = want.Stamp, want.VCPUs, want.MemoryMiB
	isVolume := func(d hypervisor.Disk) bool { return d.Role == hypervisor.DiskVolume }
	def.Disks = slices.DeleteFunc(def.Disks, isVolume)
	for i := range def.Disks {
		d := &def.Disks[i]
		if at := slices.IndexFunc(want.Renames, func(r hypervisor.DiskRename) bool { return r.From == d.Path }); at >= 0 {
			*d = renamed(*d, want.Renames)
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
	for _, d := range want.Disks {
		if h.domains[want.UUID] == nil &&
			!slices.ContainsFunc(def.Disks, func(has hypervisor.Disk) bool { return has.Path == d.Path }) {
			return def, fmt.Errorf("domain %s: %w: its recorded definition lacks its disk %s",
				want.Name, hypervisor.ErrRefused, d.Path)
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
