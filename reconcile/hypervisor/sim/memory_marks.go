package sim

import (
	"slices"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// memoryMark is a mark of a raw disk. It belongs to one QEMU, and sees only the writes of its guest.
type memoryMark struct {
	Path, Name string
	Dirty      uint32
}

// markInMemory sets a mark in the guest that has a disk open, if there is one, and returns the bitmap of want.Since.
func (t *txn) markInMemory(h *host, f file, want hypervisor.DiskCopy, mark string) (bitmap uint32, kept bool) {
	owner := t.w.guests.locks[f.lock()]
	d := h.domains[owner.uuid]
	if d == nil || owner.host != h.name {
		return 0, false
	}
	for _, m := range d.Marks {
		if m.Path == want.Path && m.Name == want.Since {
			bitmap, kept = m.Dirty, true
		}
	}
	d.Marks = append(d.Marks, memoryMark{Path: want.Path, Name: mark})
	t.logDomain(h, owner.uuid)
	return bitmap, kept
}

// dirtyMarks notes that a guest has written a value to a disk.
func (t *txn) dirtyMarks(h *host, d *domain, disk string, value uint32) {
	for i, m := range d.Marks {
		if m.Path == disk {
			d.Marks[i].Dirty |= 1 << (value % diskBlocks)
			t.logChange("domain", h.name, d.Def.UUID, d)
		}
	}
}

// loseMarks forgets the marks of the disks that the domain's QEMU no longer has open.
func (d *domain) loseMarks() {
	d.Marks = slices.DeleteFunc(d.Marks, func(m memoryMark) bool {
		return !d.Power.Active() || !slices.Contains(writableDisks(d.currentDef()), m.Path)
	})
	if len(d.Marks) == 0 {
		d.Marks = nil
	}
}
