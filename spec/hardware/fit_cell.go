package hardware

import (
	"cmp"
	"fmt"
	"slices"
)

// fitCell places one of the guest's cells in a host's. The reason for a failure is a predicate of the host's cell.
func (f *fitter) fitCell(index int, r *room) (at AssignedCell, reason string) {
	guest := &f.needs.Cells[index]
	at.HostCell = r.ID
	at.HugePageKiB, reason = r.choosePages(guest.MemoryMiB, f.pageSize(index))
	if reason != "" {
		return at, reason
	}
	if f.needs.CPUPolicy != Dedicated {
		if reason = r.checkShared(guest, f.ratios); reason != "" {
			return at, reason
		}
	}
	if guest.sharedVCPUs() > 0 {
		at.Shared = r.shared
	}
	if f.needs.CPUPolicy == "" {
		return at, ""
	}
	count, emulator := len(guest.Dedicated), 0
	if index == 0 && f.needs.EmulatorPolicy == EmulatorIsolate {
		emulator = 1
	}
	if len(r.free) < count+emulator {
		return at, fmt.Sprintf("has %d of %d dedicated CPUs free, needs %d",
			len(r.free), len(r.dedicated), count+emulator)
	}
	if free := r.MemoryMiB - r.usedMiB; free < guest.MemoryMiB {
		return at, fmt.Sprintf("has %d MiB free without overcommit, needs %d", max(free, 0), guest.MemoryMiB)
	}
	at.Pins = r.choosePins(count, f.needs.ThreadPolicy)
	if len(at.Pins) < count {
		return at, fmt.Sprintf(`has too few cores with free sibling threads for %d vCPUs `+
			`(hw:cpu_thread_policy = "require")`, count)
	}
	if emulator > 0 {
		at.Reserved = CPUSet{slices.Concat(r.coresOf(r.free.Without(NewCPUSet(at.Pins...)))...)[0]}
	}
	return at, ""
}

// pageSize returns the pages that one of the guest's cells must get.
func (f *fitter) pageSize(index int) PageSize {
	if f.from == nil || f.needs.PageSize >= 0 {
		return f.needs.PageSize
	}
	return cmp.Or(PageSize(f.from.Cells[index].HugePageKiB), PagesSmall)
}

// choosePages returns the largest size of the wanted pages that can back some memory, or 0 for the small pages.
func (r *room) choosePages(mib int64, want PageSize) (hugeKiB int64, reason string) {
	kib := mib << 10
	if want == 0 { // Such memory can be overcommitted, but not by a single guest.
		if kib > r.pools[0].total {
			return 0, fmt.Sprintf("has %d MiB outside huge pages, needs %d", r.pools[0].total>>10, mib)
		}
		return 0, ""
	}
	reason = "has no huge pages"
	if want > 0 {
		reason = "has no pages of " + FormatPageSize(int64(want))
	}
	for i, pool := range slices.Backward(r.pools) {
		switch {
		case want == PagesSmall && i > 0, want == PagesLarge && i == 0, want > 0 && int64(want) != pool.size:
		case pool.total == 0:
		case kib%pool.size != 0:
			reason = fmt.Sprintf("can't make %d MiB of whole %s pages", mib, FormatPageSize(pool.size))
		case kib > r.freeKiB[i]:
			reason = fmt.Sprintf("has %d pages of %s free, needs %d",
				max(r.freeKiB[i], 0)/pool.size, FormatPageSize(pool.size), kib/pool.size)
		case i == 0:
			return 0, ""
		default:
			return pool.size, ""
		}
	}
	return 0, reason
}

func (r *room) checkShared(guest *GuestCell, ratios Ratios) string {
	vcpus := guest.sharedVCPUs()
	freeVCPUs := int(float64(len(r.shared))*ratios.CPU) - r.sharedVCPUs
	freeMiB := int64(float64(r.MemoryMiB)*ratios.RAM) - r.usedMiB
	switch {
	case vcpus > len(r.shared):
		return fmt.Sprintf("has %d shared CPUs, needs %d", len(r.shared), vcpus)
	case vcpus > freeVCPUs:
		return fmt.Sprintf("has %d vCPUs free at cpu_allocation_ratio %g, needs %d", freeVCPUs, ratios.CPU, vcpus)
	case guest.MemoryMiB > freeMiB:
		return fmt.Sprintf("has %d MiB free at ram_allocation_ratio %g, needs %d", freeMiB, ratios.RAM, guest.MemoryMiB)
	}
	return ""
}

// coresOf groups CPUs by their cores, with the smallest groups first, so that whole cores are used last.
func (r *room) coresOf(cpus CPUSet) (cores []CPUSet) {
	for _, core := range r.Cores {
		if part := core.Intersect(cpus); len(part) > 0 {
			cores = append(cores, part)
		}
	}
	slices.SortStableFunc(cores, func(a, b CPUSet) int { return len(a) - len(b) })
	return cores
}

// choosePins returns count of the free CPUs, of which there must be enough, or nil if the policy can't be met. It takes
// equally many threads from each core, and as many as possible, so that neighbouring vCPUs are siblings.
func (r *room) choosePins(count int, policy ThreadPolicy) []int {
	if count == 0 {
		return nil
	}
	cores := r.coresOf(r.free)
	for threads := len(cores[len(cores)-1]); threads > 1; threads-- {
		var pins []int
		for _, core := range cores {
			if len(core) < threads {
				continue
			}
			if pins = append(pins, core[:threads]...); len(pins) >= count {
				return pins[:count:count]
			}
		}
	}
	if policy == ThreadsRequire {
		return nil
	}
	return slices.Concat(cores...)[:count:count]
}
