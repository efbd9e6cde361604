package sim

import (
	"cmp"
	"context"
	"fmt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// mirror is a volume that receives a guest's writes. It ends with the run of the guest in which it began.
type mirror struct {
	From   string
	Starts int // of the domain
}

func (d *domain) isMirroring(m hypervisor.Mirror) bool {
	return d.Power.Active() && d.Mirrors[m.To] == mirror{m.From, d.Starts}
}

// MirrorDisk begins a mirror, which is in step at once. Its volume gets the data only at the pivot, so that a guest
// which is given it in any other way is caught with an old disk.
func (c *conn) MirrorDisk(ctx context.Context, uuid string, m hypervisor.Mirror, _ func(hypervisor.JobProgress)) error {
	return c.updateDomain(ctx, "MirrorDisk", uuid, func(t *txn, d *domain) error {
		if err := d.requireGuest(); err != nil || d.diskIndex(m.To) >= 0 {
			return err
		}
		_, from := t.w.findDisk(c.host, m.From)
		p, to := t.w.findDisk(c.host, m.To)
		switch {
		case d.diskIndex(m.From) < 0 || from == nil:
			return fmt.Errorf("%w: no disk %s", hypervisor.ErrNotFound, m.From)
		case to == nil || to.Bytes < from.Bytes || to.BackingPath != "":
			return fmt.Errorf("%w: volume %s can't hold %s", hypervisor.ErrRefused, m.To, m.From)
		case from.Allocated-to.Allocated > t.w.freeBytes(c.host, p):
			return fmt.Errorf("%w: %s doesn't fit", hypervisor.ErrAborted, m.To)
		}
		if err := cmp.Or(checkMirror(from, to, m.Format), t.w.connectDisks(c.host, m.From, m.To)); err != nil {
			return err
		}
		d.Mirrors = orEmpty(d.Mirrors)
		d.Mirrors[m.To] = mirror{m.From, d.Starts}
		return nil
	})
}

// PivotDisk makes a running guest use a mirror. It leaves the persistent definition alone, as libvirt may.
func (c *conn) PivotDisk(ctx context.Context, uuid string, m hypervisor.Mirror) error {
	return c.updateDomain(ctx, "PivotDisk", uuid, func(t *txn, d *domain) error {
		if d.diskIndex(m.To) >= 0 {
			return nil
		}
		_, from := t.w.findDisk(c.host, m.From)
		p, to := t.w.findDisk(c.host, m.To)
		if !d.isMirroring(m) || d.diskIndex(m.From) < 0 || from == nil || to == nil {
			return fmt.Errorf("%w: nothing is mirrored into %s", hypervisor.ErrNotFound, m.To)
		}
		if err := t.w.connectDisks(c.host, m.From, m.To); err != nil {
			return err
		}
		delete(d.Mirrors, m.To)
		t.fill(t.w.findFile(c.host, m.To), c.host, m.From)
		t.w.unlockDisks(c.host, d.currentDef())
		d.editLiveDisks(func(disks []hypervisor.Disk) []hypervisor.Disk {
			return repointed(disks, []hypervisor.DiskRename{{From: m.From, To: m.To, Format: m.Format}})
		})
		if t.w.rootDisk(c.host, d.Live).pool == p && to.Written.By == uuid {
			t.markWritten(c.host, d.Live) // From now on the old file is out of date.
		}
		return t.w.lockDisks(t, c.host, d.Live)
	})
}

// fill gives a volume the content of a disk of a host: only the disk's own blocks if the volume has a backing file, and
// otherwise those of the whole chain.
func (t *txn) fill(to file, h *host, disk string) {
	from := t.w.findFile(h, disk)
	data := from.layer()
	to.pool.setAllocated(to.volume, from.Allocated)
	to.Booted, to.Incomplete, to.Written = from.Booted, from.Incomplete, from.Written
	to.Content, to.Size = from.Content, from.Size
	if from.BackingPath != to.BackingPath || from.Format != to.Format {
		to.setPayload(t.w.payloadOf(h, disk)) // It has a header of its own.
	}
	if to.BackingPath == "" {
		data, _ = t.w.readChain(h, disk) // The blocks of a backing file that was deleted under the guest are lost.
	}
	t.setData(to, data)
}

func repointed(disks []hypervisor.Disk, files []hypervisor.DiskRename) []hypervisor.Disk {
	for i := range disks {
		disks[i] = renamed(disks[i], files)
	}
	return disks
}

// renamed returns a disk with the path and format that its rename gives it, if it has one.
func renamed(disk hypervisor.Disk, files []hypervisor.DiskRename) hypervisor.Disk {
	for _, rename := range files {
		if rename.From == disk.Path {
			disk.Path, disk.Format = rename.To, cmp.Or(rename.Format, disk.Format)
			break
		}
	}
	return disk
}

// RepointDisks gives disks other files from the next start on.
func (c *conn) RepointDisks(ctx context.Context, uuid string, files []hypervisor.DiskRename) error {
	return c.updateDomain(ctx, "RepointDisks", uuid, func(_ *txn, d *domain) error {
		if d.Power != hypervisor.PowerOff && d.Live == nil {
			d.Live = new(d.Def)
		}
		d.Def = cloneDefinition(d.Def)
		repointed(d.Def.Disks, files)
		return nil
	})
}

// ExportDomain returns a definition with other files for its disks.
func (c *conn) ExportDomain(
	ctx context.Context, uuid string, files []hypervisor.DiskRename,
) (hypervisor.Exported, error) {
	return call(ctx, c, "ExportDomain", func(*txn) (exported hypervisor.Exported, err error) {
		d, err := c.host.findDomain(uuid)
		if err == nil {
			def := cloneDefinition(d.Def)
			repointed(def.Disks, files)
			exported.Document, _ = documentOf(def)
		}
		return exported, err
	})
}

// SetAutostart sets whether the host starts the domain when it comes up after Down.
func (c *conn) SetAutostart(ctx context.Context, uuid string, on bool) error {
	return c.updateDomain(ctx, "SetAutostart", uuid, func(_ *txn, d *domain) error {
		d.Autostart = on
		return nil
	})
}
