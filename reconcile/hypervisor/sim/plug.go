package sim

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// AttachDisk plugs a disk into a running domain.
func (c *conn) AttachDisk(ctx context.Context, uuid string, disk hypervisor.Disk) error {
	return c.change(ctx, "AttachDisk", uuid, func(t *turn, d *domain) error {
		if err := d.on(); err != nil {
			return err
		}
		if d.disk(disk.Path) >= 0 {
			return fmt.Errorf("%w: disk %s", hypervisor.ErrExists, disk.Path)
		}
		one := hypervisor.Definition{UUID: uuid, Disks: []hypervisor.Disk{disk}}
		if err := t.w.bootable(t, c.host, &one); err != nil {
			return err
		}
		if err := t.w.lockDisks(t, c.host, &one); err != nil {
			return err
		}
		d.plug(func(disks []hypervisor.Disk) []hypervisor.Disk { return append(disks, disk) })
		t.wrote(c.host, &one)
		return nil
	})
}

// DetachDisk takes a disk away from a running domain. A guest that is deaf to the power button keeps it.
func (c *conn) DetachDisk(ctx context.Context, uuid, file string) error {
	return c.change(ctx, "DetachDisk", uuid, func(t *turn, d *domain) error {
		if err := d.on(); err != nil {
			return err
		}
		i := d.disk(file)
		if i < 0 {
			return fmt.Errorf("%w: no disk %s", hypervisor.ErrNotFound, file)
		}
		if d.Deaf || d.Power == hypervisor.PowerPaused {
			return nil
		}
		t.w.unlockDisks(c.host, &hypervisor.Definition{UUID: uuid, Disks: d.active().Disks[i : i+1]})
		d.plug(func(disks []hypervisor.Disk) []hypervisor.Disk { return slices.Delete(disks, i, i+1) })
		return nil
	})
}

// ResizeDisk grows a disk under a running domain.
func (c *conn) ResizeDisk(ctx context.Context, uuid, file string, bytes int64) error {
	return c.change(ctx, "ResizeDisk", uuid, func(t *turn, d *domain) error {
		if err := d.on(); err != nil {
			return err
		}
		p, v := t.w.disk(c.host, file)
		if d.disk(file) < 0 || v == nil {
			return fmt.Errorf("%w: no disk %s", hypervisor.ErrNotFound, file)
		}
		v.Bytes = bytes
		t.changedVolume(p, path.Base(file))
		return nil
	})
}

// GrowDomain gives a running domain more vCPUs and memory.
func (c *conn) GrowDomain(ctx context.Context, uuid string, vcpus int, memoryMiB int64) error {
	return c.change(ctx, "GrowDomain", uuid, func(_ *turn, d *domain) error {
		if err := d.on(); err != nil {
			return err
		}
		live := clone(*d.active())
		if vcpus > max(live.VCPUs, live.Most.VCPUs) || memoryMiB > max(live.MemoryMiB, live.Most.MemoryMiB) ||
			(memoryMiB-live.MemoryMiB)%128 > 0 {
			return fmt.Errorf("%w: no room for %d vCPUs and %d MiB", hypervisor.ErrRefused, vcpus, memoryMiB)
		}
		live.VCPUs, live.MemoryMiB = max(live.VCPUs, vcpus), max(live.MemoryMiB, memoryMiB)
		d.Live = &live
		return nil
	})
}

// PlugNIC plugs a NIC of a running domain in elsewhere.
func (c *conn) PlugNIC(ctx context.Context, uuid string, nic hypervisor.NIC) error {
	return c.change(ctx, "PlugNIC", uuid, func(_ *turn, d *domain) error {
		if err := d.on(); err != nil {
			return err
		}
		live := clone(*d.active())
		i := slices.IndexFunc(live.NICs, func(n hypervisor.NIC) bool { return strings.EqualFold(n.MAC, nic.MAC) })
		if i < 0 {
			return fmt.Errorf("%w: no interface %s", hypervisor.ErrNotFound, nic.MAC)
		}
		if slices.Contains(c.host.Unplugged, nic.Source) {
			return fmt.Errorf("%w: there is no %s %s", hypervisor.ErrRefused, nic.Kind, nic.Source)
		}
		live.NICs[i].Kind, live.NICs[i].Source = nic.Kind, nic.Source
		d.Live = &live
		return nil
	})
}

// disk returns the place of a file among what the domain has now, or -1.
func (d *domain) disk(file string) int {
	return slices.IndexFunc(d.active().Disks, func(has hypervisor.Disk) bool { return has.Path == file })
}

// plug changes the disks of what runs, not those of the definition.
func (d *domain) plug(edit func([]hypervisor.Disk) []hypervisor.Disk) {
	live := clone(*d.active())
	live.Disks = edit(live.Disks)
	d.Live = &live
}
