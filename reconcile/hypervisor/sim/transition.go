package sim

import (
	"time"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// libvirt shows a domain as paused, with one of these reasons, while it starts it or saves its memory.
const (
	pausedByStart = "starting_up"
	pausedBySave  = "save"
)

// memoryTime returns how long QEMU takes to allocate, save or restore memory.
func (w *World) memoryTime(memoryMiB int64) time.Duration {
	return w.scaled(w.opts.MemoryPerGiB * time.Duration(memoryMiB) / 1024)
}

// beginTransition keeps a domain paused and locked, and the call unanswered, for the time that its memory takes. It
// reports false if that takes no time.
func (t *txn) beginTransition(h *host, uuid string, d *domain, reason string) bool {
	takes := t.w.memoryTime(d.currentDef().MemoryMiB)
	if takes <= 0 {
		return false
	}
	t.replyDelay += takes
	d.Power, d.Reason, d.LockedUntil = hypervisor.PowerPaused, reason, t.now.Add(takes)
	t.w.scheduleTransition(h, uuid, d)
	return true
}

func (w *World) scheduleTransition(h *host, uuid string, d *domain) {
	at := d.LockedUntil
	w.schedule.Add(at, func(t *txn) {
		switch {
		case h.domains[uuid] != d || !d.LockedUntil.Equal(at):
		case d.Reason == pausedBySave:
			t.powerOff(h, uuid, d, hypervisor.PowerSaved)
		default:
			d.Power, d.Reason, d.LockedUntil = hypervisor.PowerRunning, "", time.Time{}
			t.logDomain(h, uuid)
		}
	})
}
