package hardware

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/internal/phrase"
)

// Ratios are a host's overcommit ratios. They apply to each cell.
type Ratios struct{ CPU, RAM float64 }

// maxCellSets bounds the search for cells near a guest's devices. It covers every set of up to 12 cells.
const maxCellSets = 1 << 12

// fitter is the state of one call to Fit.
type fitter struct {
	offer  *Offer
	needs  *Needs
	from   *Assignment // set for a live move
	ratios Ratios

	devices []Device  // the free ones
	rooms   []*room   // the best first
	places  [][]place // by guest cell and room
	tried   int       // sets of cells
	reason  string    // why the first full set of cells lacked devices
}

// place is the result of fitCell.
type place struct {
	at     AssignedCell
	reason string
}

// Fit assigns hardware beside what is taken, or returns the reason why it can't. Nil needs get nil and no reason.
func Fit(o *Offer, taken []*Assignment, n *Needs, r Ratios) (*Assignment, string) {
	if n == nil {
		return nil, ""
	}
	return (&fitter{offer: o, needs: n, ratios: r}).fit(taken)
}

// FitLive is Fit for a guest that arrives live, and so keeps its page sizes and the topology that it sees.
func FitLive(o *Offer, taken []*Assignment, from *Assignment, r Ratios) (*Assignment, string) {
	switch {
	case from == nil:
		return nil, ""
	case from.Needs.HasDevices():
		return nil, "a guest with a PCI device of its host can't move live"
	case !from.isComplete():
		return nil, incomplete
	}
	return (&fitter{offer: o, needs: &from.Needs, from: from, ratios: r}).fit(taken)
}

func (f *fitter) fit(taken []*Assignment) (*Assignment, string) {
	if reason := f.checkHost(); reason != "" {
		return nil, reason
	}
	f.devices = f.offer.devicesBeside(taken)
	if _, reason := f.chooseDevices(nil); reason != "" {
		return nil, reason
	}
	f.rooms = f.offer.roomsBeside(taken)
	f.sortRooms()
	f.places = make([][]place, len(f.needs.Cells))
	for guest := range f.places {
		for _, r := range f.rooms {
			at, reason := f.fitCell(guest, r)
			f.places[guest] = append(f.places[guest], place{at, reason})
		}
	}
	if a := f.search(slices.Repeat([]int{unmatched}, len(f.places)), 0); a != nil {
		return a, ""
	}
	return nil, f.reason
}

// checkHost refuses a host that wouldn't do even if it were empty.
func (f *fitter) checkHost() string {
	switch o, n := f.offer, f.needs; {
	case o == nil:
		return "the host hasn't reported its NUMA cells and PCI devices"
	case len(o.cells) < len(n.Cells):
		return fmt.Sprintf("the guest needs %d NUMA cells, and the host has %d", len(n.Cells), len(o.cells))
	case n.CPUPolicy != "" && len(o.Dedicated) == 0:
		return "the host has no dedicated CPUs: name some in its cpu_dedicated_set"
	case n.ThreadPolicy == ThreadsIsolate && o.hasSMT:
		return `hw:cpu_thread_policy = "isolate" needs a host without hyperthreading`
	case n.ThreadPolicy == ThreadsRequire && !o.hasSMT:
		return `hw:cpu_thread_policy = "require" needs a host with hyperthreading`
	}
	return ""
}

// sortRooms spreads guests over the cells, and keeps the cells with free devices for the guests that want them.
func (f *fitter) sortRooms() {
	penalty := map[int]int{}
	for _, d := range f.devices {
		if !f.needs.HasDevices() {
			penalty[d.Cell]++
		} else if slices.ContainsFunc(f.needs.PCI, func(r PCIRequest) bool { return r.accepts(d) }) {
			penalty[d.Cell]--
		}
	}
	slices.SortStableFunc(f.rooms, func(a, b *room) int {
		busier := a.sharedVCPUs - b.sharedVCPUs
		if f.needs.CPUPolicy != "" {
			busier = len(b.free) - len(a.free)
		}
		return cmp.Or(penalty[a.ID]-penalty[b.ID], busier, cmp.Compare(b.MemoryMiB-b.usedMiB, a.MemoryMiB-a.usedMiB))
	})
}

const unmatched = -1

// search completes a bipartite matching of the guest's cells with the rooms from next on. Its first descent finds a
// maximum matching. It backtracks only for devices, which depend on the set of rooms and not on their order.
func (f *fitter) search(roomOf []int, next int) *Assignment {
	open := slices.Index(roomOf, unmatched)
	if open < 0 {
		return f.assign(roomOf)
	}
	for r := next; r < len(f.rooms) && f.tried < maxCellSets; r++ {
		f.tried++
		if more := slices.Clone(roomOf); f.augment(more, r, make([]bool, len(roomOf))) {
			if a := f.search(more, r+1); a != nil {
				return a
			}
		}
	}
	if f.reason == "" { // This is the first descent, so no other can match more cells.
		f.reason, f.tried = f.explain(open), maxCellSets
	}
	return nil
}

// augment gives a room to a guest's cell, and passes that cell's former room on to another.
func (f *fitter) augment(roomOf []int, r int, visited []bool) bool {
	for guest, former := range roomOf {
		if former == unmatched && f.places[guest][r].reason == "" {
			roomOf[guest] = r
			return true
		}
	}
	for guest, former := range roomOf {
		if visited[guest] || f.places[guest][r].reason != "" {
			continue
		}
		visited[guest] = true
		if f.augment(roomOf, former, visited) {
			roomOf[guest] = r
			return true
		}
	}
	return false
}

// explain says why one of the guest's cells found no room.
func (f *fitter) explain(guest int) string {
	const shown = 4
	var reasons []string
	for r, p := range f.places[guest] {
		if p.reason != "" {
			reasons = append(reasons, fmt.Sprintf("NUMA cell %d %s", f.rooms[r].ID, p.reason))
		}
	}
	reasons = phrase.Abridge(reasons, shown, "and %d more")
	if len(f.places) > 1 {
		return fmt.Sprintf("the guest needs %d NUMA cells: %s", len(f.places), strings.Join(reasons, "; "))
	}
	return strings.Join(reasons, "; ")
}

// assign returns the assignment for a full matching, or nil if too few devices are near its rooms.
func (f *fitter) assign(roomOf []int) *Assignment {
	a := &Assignment{Needs: *f.needs}
	var cells []*Cell
	for guest, r := range roomOf {
		a.Cells, cells = append(a.Cells, f.places[guest][r].at), append(cells, f.rooms[r].Cell)
	}
	var reason string
	a.Devices, reason = f.chooseDevices(cells)
	if reason != "" {
		f.reason = cmp.Or(f.reason, reason)
		return nil
	}
	for _, at := range a.Cells {
		switch policy := f.needs.EmulatorPolicy; {
		case policy == EmulatorIsolate:
			a.Emulator = a.Emulator.Union(at.Reserved)
		case policy == EmulatorShare && f.offer.Partitioned && len(f.offer.Shared) > 0:
			a.Emulator = f.offer.Shared
		default:
			a.Emulator = a.Emulator.Union(at.Pins).Union(at.Shared)
		}
	}
	return a
}
