package sim

import (
	"maps"
	"slices"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// guestIndex is what a world knows of its guests across hosts. It follows from the domains and volumes.
type guestIndex struct {
	locks   map[diskLock]lockOwner
	runs    map[string][]string // hosts on which a guest executes, by UUID
	written map[string]uint64   // the latest writeMark.Run of each guest, by UUID
}

func newGuestIndex(domains int) *guestIndex {
	return &guestIndex{
		locks: make(map[diskLock]lockOwner, domains), runs: make(map[string][]string, domains),
		written: make(map[string]uint64, domains),
	}
}

// guests returns the index. A copy of a world builds it at the first use, because most copies are only looked at.
func (w *World) guests() *guestIndex {
	if w.index == nil {
		w.index = w.indexGuests()
	}
	return w.index
}

func (w *World) indexGuests() *guestIndex {
	hosts, domains := w.completeHosts(), 0
	for _, h := range hosts {
		domains += len(h.domains)
	}
	x := newGuestIndex(domains)
	for _, p := range w.shared {
		x.addRunCounts(p)
	}
	for _, h := range hosts {
		for _, p := range h.pools {
			x.addRunCounts(p)
		}
		for _, uuid := range slices.Sorted(maps.Keys(h.domains)) {
			if d := h.domains[uuid]; d.Power == hypervisor.PowerRunning || d.Power == hypervisor.PowerPaused {
				x.addRun(lockOwner{h.name, uuid}, w.locksOf(h, d.currentDef()))
			}
		}
	}
	return x
}

func (x *guestIndex) addRun(guest lockOwner, locks []diskLock) {
	for _, lock := range locks {
		if _, taken := x.locks[lock]; !taken {
			x.locks[lock] = guest
		}
	}
	x.runs[guest.uuid] = append(x.runs[guest.uuid], guest.host)
}

// addRunCounts finds each guest's latest run in the marks of a pool.
func (x *guestIndex) addRunCounts(p *pool) {
	for _, v := range p.volumes {
		if v.Written.Run > x.written[v.Written.By] {
			x.written[v.Written.By] = v.Written.Run
		}
	}
}
