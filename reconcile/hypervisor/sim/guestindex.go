package sim

import (
	"maps"
	"slices"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// guestIndex indexes a world's guests across hosts. It follows from the domains and volumes.
type guestIndex struct {
	locks   map[diskLock]lockOwner
	runs    map[string][]string // hosts on which a guest executes, by UUID
	written map[string]uint64   // the latest writeMark.Run of each guest, by UUID
}

func newGuestIndex() *guestIndex {
	return &guestIndex{locks: map[diskLock]lockOwner{}, runs: map[string][]string{}, written: map[string]uint64{}}
}

func (w *World) indexGuests() *guestIndex {
	x := newGuestIndex()
	for _, p := range w.shared {
		x.addRunCounts(p)
	}
	for _, h := range w.sortedHosts() {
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
