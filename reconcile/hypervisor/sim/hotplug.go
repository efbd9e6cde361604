package sim

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// AttachDisk plugs a disk into a running domain.
func (c *conn) AttachDisk(ctx context.Context, uuid string, disk hypervisor.Disk) error {
	return c.updateDomain(ctx, "AttachDisk", uuid, func(t *txn, d *domain) error {
		if err := d.requireGuest(); err != nil {
			return err
		}
		if d.diskIndex(disk.Path) >= 0 {
			return fmt.Errorf("%w: disk %s", hypervisor.ErrExists, disk.Path)
		}
		if slices.ContainsFunc(d.currentDef().Disks, func(has hypervisor.Disk) bool {
			return disk.Serial != "" && has.Serial == disk.Serial && has.Slot == disk.Slot
		}) { // A late call names the target that was free when it was sent.
			return fmt.Errorf("%w: the target of %s is taken", hypervisor.ErrRefused, disk.Path)
		}
		if disk.Bus != "" {
			return fmt.Errorf("%w: a disk on %s can't be hot-plugged", hypervisor.ErrRefused, disk.Bus)
		}
		if !d.hasFreePort() {
			return fmt.Errorf("%w: the guest has no room for another disk before the next `novaplan reboot`",
				hypervisor.ErrRefused)
		}
		one := hypervisor.Definition{UUID: uuid, Disks: []hypervisor.Disk{disk}}
		if err := t.w.checkBootable(t, c.host, &one, true); err != nil {
			return err
		}
		if err := t.w.lockDisks(t, c.host, &one); err != nil {
			return err
		}
		d.editLiveDisks(func(disks []hypervisor.Disk) []hypervisor.Disk { return append(disks, disk) })
		t.markWritten(c.host, &one)
		return nil
	})
}

// DetachDisk removes a disk from a running domain. A guest that is paused or ignores the power button keeps it.
func (c *conn) DetachDisk(ctx context.Context, uuid, file string) error {
	return c.updateDomain(ctx, "DetachDisk", uuid, func(t *txn, d *domain) error {
		if err := d.requireGuest(); err != nil {
			return err
		}
		i := d.diskIndex(file)
		if i < 0 {
			return fmt.Errorf("%w: no disk %s", hypervisor.ErrNotFound, file)
		}
		if bus := d.currentDef().Disks[i].Bus; bus == "sata" || bus == "ide" {
			return fmt.Errorf("%w: a disk on %s can't be unplugged", hypervisor.ErrUnsupported, bus)
		}
		if d.Deaf || d.Power == hypervisor.PowerPaused {
			return nil
		}
		d.countPorts()
		t.w.unlockDisks(c.host, &hypervisor.Definition{UUID: uuid, Disks: d.currentDef().Disks[i : i+1]})
		d.editLiveDisks(func(disks []hypervisor.Disk) []hypervisor.Disk { return slices.Delete(disks, i, i+1) })
		return nil
	})
}

// ResizeDisk grows a disk under a running domain.
func (c *conn) ResizeDisk(ctx context.Context, uuid, file string, bytes int64) error {
	return c.updateDomain(ctx, "ResizeDisk", uuid, func(t *txn, d *domain) error {
		if err := d.requireGuest(); err != nil {
			return err
		}
		f := t.w.findFile(c.host, file)
		if d.diskIndex(file) < 0 || f.volume == nil {
			return fmt.Errorf("%w: no disk %s", hypervisor.ErrNotFound, file)
		}
		if f.Type == spec.PoolLogical {
			return f.requireExtents(bytes)
		}
		if bytes < f.Bytes {
			return fmt.Errorf("%w: %s would shrink", hypervisor.ErrRefused, file)
		}
		if err := t.w.connectDisks(c.host, file); err != nil {
			return err
		}
		if below := t.w.findFile(c.host, f.BackingPath); below.volume != nil && bytes > f.Bytes {
			// A mark that lies in files of two sizes can't be read.
			isBelow := func(mark string) bool { return slices.Contains(strings.Fields(below.Marks), mark) }
			f.Marks = strings.Join(slices.DeleteFunc(strings.Fields(f.Marks), isBelow), " ")
			maps.DeleteFunc(f.Dirty, func(mark string, _ uint32) bool { return isBelow(mark) })
		}
		t.resize(f, bytes)
		return nil
	})
}

// GrowDomain gives a running domain more vCPUs and memory.
func (c *conn) GrowDomain(ctx context.Context, uuid string, vcpus int, memoryMiB int64) error {
	return c.updateDomain(ctx, "GrowDomain", uuid, func(t *txn, d *domain) error {
		if err := d.requireGuest(); err != nil {
			return err
		}
		live := cloneDefinition(*d.currentDef())
		if vcpus > max(live.VCPUs, live.Most.VCPUs) || memoryMiB > max(live.MemoryMiB, live.Most.MemoryMiB) ||
			(memoryMiB-live.MemoryMiB)%128 > 0 {
			return fmt.Errorf("%w: no room for %d vCPUs and %d MiB", hypervisor.ErrRefused, vcpus, memoryMiB)
		}
		t.replyDelay = t.w.memoryTime(memoryMiB - live.MemoryMiB)
		live.VCPUs, live.MemoryMiB = max(live.VCPUs, vcpus), max(live.MemoryMiB, memoryMiB)
		d.Live = &live
		return nil
	})
}

// PlugNIC connects a NIC of a running domain to another network.
func (c *conn) PlugNIC(ctx context.Context, uuid string, nic hypervisor.NIC) error {
	return c.updateDomain(ctx, "PlugNIC", uuid, func(_ *txn, d *domain) error {
		if err := d.requireGuest(); err != nil {
			return err
		}
		live := cloneDefinition(*d.currentDef())
		i := nicIndex(live.NICs, nic.MAC)
		if i < 0 {
			return fmt.Errorf("%w: no interface %s", hypervisor.ErrNotFound, nic.MAC)
		}
		if slices.Contains(c.host.Unplugged, nic.Source) {
			return fmt.Errorf("%w: there is no %s %s", hypervisor.ErrRefused, nic.Kind, nic.Source)
		}
		if live.NICs[i].Plug() != nic.Plug() {
			d.Loose = slices.DeleteFunc(slices.Clone(d.Loose), func(t hypervisor.Tap) bool { return t.MAC == nic.MAC })
		}
		live.NICs[i].Kind, live.NICs[i].Source, live.NICs[i].Mode = nic.Kind, nic.Source, nic.Mode
		live.NICs[i].Link = cmp.Or(nic.Link, live.NICs[i].Link)
		d.Live = &live
		return nil
	})
}

// ports returns how many disks and NICs a running guest has room for. The libvirt driver leaves an older guest four PCI
// Express ports spare, or twelve if it starts with a volume.
func (d *domain) ports() int {
	switch def := d.currentDef(); {
	case d.Ports > 0:
		return d.Ports
	case def.NewHardware:
		return max(8, len(def.NICs)) + 5 + spec.MaxVolumes
	case !strings.Contains(def.Machine, "q35") && !strings.HasPrefix(def.Machine, "virt"):
		return 26 // A plain PCI bus has these left beside its other devices.
	case slices.ContainsFunc(def.Disks, func(disk hypervisor.Disk) bool { return disk.Role == hypervisor.DiskVolume }):
		return len(def.Disks) + len(def.NICs) + 12
	default:
		return len(def.Disks) + len(def.NICs) + 4
	}
}

// countPorts notes the ports of a running guest, before the first disk or NIC is plugged or unplugged.
func (d *domain) countPorts() { d.Ports = d.ports() }

// hasFreePort reports whether another disk or NIC can be hot-plugged.
func (d *domain) hasFreePort() bool {
	d.countPorts()
	return len(d.currentDef().Disks)+len(d.currentDef().NICs) < d.Ports
}

// mostVolumes returns hypervisor.Domain.MostVolumes.
func (d *domain) mostVolumes() *int {
	if !d.Power.Active() {
		return nil
	}
	def := d.currentDef()
	most := d.ports() - len(def.NICs)
	for _, disk := range def.Disks {
		if disk.Role != hypervisor.DiskVolume {
			most--
		}
	}
	return &most
}

// AttachNIC plugs a NIC into a running domain.
func (c *conn) AttachNIC(ctx context.Context, def hypervisor.Definition, mac string) error {
	def = cloneDefinition(def)
	return c.updateDomain(ctx, "AttachNIC", def.UUID, func(t *txn, d *domain) error {
		if err := d.requireGuest(); err != nil {
			return err
		}
		live, i := cloneDefinition(*d.currentDef()), nicIndex(def.NICs, mac)
		switch {
		case nicIndex(live.NICs, mac) >= 0:
			return fmt.Errorf("%w: interface %s", hypervisor.ErrExists, mac)
		case i < 0 || slices.Contains(c.host.Unplugged, def.NICs[i].Source):
			return fmt.Errorf("%w: there is nothing to plug %s into", hypervisor.ErrRefused, mac)
		case !d.hasFreePort():
			return fmt.Errorf("%w: for interface %s", hypervisor.ErrNoSlot, mac)
		}
		if err := t.w.checkNetworks(def.NICs[i : i+1]); err != nil {
			return err
		}
		live.NICs = append(live.NICs, def.NICs[i])
		d.Live = &live
		c.host.setFilters(t, def.UUID, append(slices.Clone(d.Def.NICs), live.NICs...))
		return nil
	})
}

// DetachNIC removes a NIC from a running domain. A guest that is paused or ignores the power button keeps it.
func (c *conn) DetachNIC(ctx context.Context, uuid, mac string) error {
	return c.updateDomain(ctx, "DetachNIC", uuid, func(_ *txn, d *domain) error {
		if err := d.requireGuest(); err != nil {
			return err
		}
		live := cloneDefinition(*d.currentDef())
		i := nicIndex(live.NICs, mac)
		if i < 0 {
			return fmt.Errorf("%w: no interface %s", hypervisor.ErrNotFound, mac)
		}
		if !d.Deaf && d.Power != hypervisor.PowerPaused {
			d.countPorts()
			live.NICs = slices.Delete(live.NICs, i, i+1)
			d.Live = &live
		}
		return nil
	})
}

func nicIndex(nics []hypervisor.NIC, mac string) int {
	return slices.IndexFunc(nics, func(n hypervisor.NIC) bool { return strings.EqualFold(n.MAC, mac) })
}

// diskIndex returns the index of a file among the domain's current disks, or -1.
func (d *domain) diskIndex(file string) int {
	return slices.IndexFunc(d.currentDef().Disks, func(has hypervisor.Disk) bool { return has.Path == file })
}

// editLiveDisks changes the disks of the running definition, not those of the persistent one.
func (d *domain) editLiveDisks(edit func([]hypervisor.Disk) []hypervisor.Disk) {
	live := cloneDefinition(*d.currentDef())
	live.Disks = edit(live.Disks)
	d.Live = &live
}
