package hardware

import (
	"fmt"
	"slices"
)

const incomplete = "the guest's assignment of hardware doesn't match its needs"

// Conflict returns why a guest can't hold a beside what is taken, or "". With a nil offer it only compares CPUs and
// devices with the taken ones. It ignores what can be overcommitted, so assignments that fit together do so in any
// order.
func Conflict(o *Offer, taken []*Assignment, a *Assignment) string {
	if a == nil {
		return ""
	}
	if !a.isComplete() {
		return incomplete
	}
	if reason := o.findHeld(taken, a); reason != "" || o == nil {
		return reason
	}
	for _, d := range a.Devices {
		if now := o.current(d); now.Vendor != d.Vendor || now.Product != d.Product || !slices.Contains(o.devices, now) {
			return fmt.Sprintf("the host has no PCI device %s (%s:%s) that a device_spec lists",
				d.Address, d.Vendor, d.Product)
		}
	}
	rooms := o.roomsBeside(taken)
	for guest, at := range a.cells {
		i := slices.IndexFunc(rooms, func(r *room) bool { return r.ID == at.HostCell })
		if i < 0 {
			return fmt.Sprintf("the host has no NUMA cell %d", at.HostCell)
		}
		if reason := rooms[i].conflict(guest, at); reason != "" {
			return fmt.Sprintf("NUMA cell %d %s", at.HostCell, reason)
		}
	}
	if stray := a.Emulator.Without(a.HeldCPUs()).Without(o.Shared); len(stray) > 0 {
		return fmt.Sprintf("the emulator's CPUs %s aren't in cpu_shared_set", stray)
	}
	return ""
}

// isComplete reports whether each cell, dedicated vCPU and requested device has a place of its own.
func (a *Assignment) isComplete() bool {
	cpus, devices, used := 0, 0, map[int]bool{}
	for guest, at := range a.cells {
		if len(at.Pins) != len(guest.Dedicated) || used[at.HostCell] {
			return false
		}
		cpus, used[at.HostCell] = cpus+len(at.Pins)+len(at.Reserved), true
	}
	for _, r := range a.Needs.PCI {
		devices += r.Count
	}
	return len(a.Cells) == len(a.Needs.Cells) && cpus == len(a.HeldCPUs()) && devices == len(a.Devices)
}

// findHeld names the CPUs or a device of a that another guest holds. o may be nil.
func (o *Offer) findHeld(taken []*Assignment, a *Assignment) string {
	if both := a.HeldCPUs().Intersect(heldCPUs(taken)); len(both) > 0 {
		return fmt.Sprintf("another guest holds the CPUs %s", both)
	}
	held := o.heldDevices(taken)
	for _, d := range a.Devices {
		switch i := slices.IndexFunc(held, o.current(d).excludes); {
		case i >= 0 && held[i].Address == d.Address:
			return "another guest holds PCI device " + d.Address
		case i >= 0:
			return fmt.Sprintf("another guest holds PCI device %s, and with it %s", held[i].Address, d.Address)
		}
	}
	return ""
}

func (r *room) conflict(guest *GuestCell, at *AssignedCell) (reason string) {
	switch held := at.Reserved.Union(at.Pins); {
	case len(held.Without(r.dedicated)) > 0:
		reason = fmt.Sprintf("doesn't have the CPUs %s in cpu_dedicated_set", held.Without(r.dedicated))
	case len(held.Without(r.free)) > 0:
		reason = fmt.Sprintf("has a foreign domain pinned to the CPUs %s", held.Without(r.free))
	case len(at.Shared.Without(r.shared)) > 0:
		reason = fmt.Sprintf("doesn't have the CPUs %s in cpu_shared_set", at.Shared.Without(r.shared))
	case at.HugePageKiB != 0:
		_, reason = r.choosePages(guest.MemoryMiB, PageSize(at.HugePageKiB))
	}
	return reason
}
