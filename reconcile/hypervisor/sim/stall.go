package sim

import (
	"maps"
	"slices"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// pausedByIOError is the pause reason of a guest whose write failed.
const pausedByIOError = "ioerror"

// StallGuests makes the guests of a host write to their disks. Those whose pool is full are paused.
func (w *World) StallGuests(name string) {
	w.transact(func(t *txn) {
		h := w.host(name)
		for _, id := range slices.Sorted(maps.Keys(h.domains)) {
			d := h.domains[id]
			if d.Power == hypervisor.PowerRunning && w.cannotWrite(h, d) {
				d.Power, d.Reason = hypervisor.PowerPaused, pausedByIOError
				t.logDomain(h, id)
			}
		}
	})
}

// cannotWrite reports whether a disk that the guest writes is in a full pool.
func (w *World) cannotWrite(h *host, d *domain) bool {
	return slices.ContainsFunc(d.currentDef().Disks, func(disk hypervisor.Disk) bool {
		p, v := w.findDisk(h, disk.Path)
		return v != nil && !disk.ReadOnly && w.freeBytes(h, p) == 0
	})
}
