package state

import (
	"github.com/novaplan/novaplan/spec"
)

// Room is the space of one pool, in MiB, as planning counts it.
//
// Instances' disks count with their virtual size, which is the disk filter's "used". All other files (trash, cached
// images, disks of foreign domains and the rest of the file system) count with their actual size and cannot be
// overcommitted. They are charged to reserved_host_disk first, which exists for that purpose.
type Room struct {
	SizeMiB    int64 // size of the pool or of the capacity block, minus the reservation
	TotalMiB   int64 // the part of SizeMiB that other files leave for instances
	WrittenMiB int64 // the part of TotalMiB that instances have written
	OtherMiB   int64 // space taken by other files
	Thick      bool  // disks take their whole size at once, so nothing can be overcommitted
	// Existing marks the room for disks that move or return. Unlike a new disk, such a disk may be larger than the
	// whole pool, as far as the ratio allows. The planner checks that its data fits.
	Existing bool
}

// RoomOf returns the space of a pool as a host reports it. For a local pool, the host's capacity block overrides the
// size and reserved_host_disk is subtracted. A host that lacks the pool has no room in it.
func RoomOf(desired *Desired, host spec.Address, inv *Inventory, pool Pool) Room {
	var seen PoolInventory
	if inv != nil {
		for i := range inv.Pools {
			if (Pool{Path: inv.Pools[i].Path}).Dir() == pool.Dir() {
				seen = inv.Pools[i]
			}
		}
	}
	size, reserved := seen.CapacityMiB, int64(0)
	if h := desired.host(host); !pool.Shared && h != nil && size > 0 {
		if h.Capacity != nil {
			override(&size, int64(h.Capacity.Disk))
		}
		if !pool.Traits().Thin {
			size = min(size, seen.CapacityMiB)
		}
		reserved = int64(h.ReservedDisk)
	}
	r := Room{SizeMiB: max(0, size-reserved), OtherMiB: seen.OtherMiB, Thick: !pool.Traits().Thin}
	// Other files first fill the space that is reserved or beyond the capacity block.
	r.TotalMiB = max(0, min(r.SizeMiB, max(size, seen.CapacityMiB)-seen.OtherMiB))
	r.WrittenMiB = min(seen.WrittenMiB, r.TotalMiB)
	return r
}

// Returning returns the room for disks that are restored from the trash. Their files are already in the pool, as part
// of OtherMiB, so only the allocations of instances limit them.
func (r Room) Returning() Room {
	r.TotalMiB = min(r.SizeMiB, r.TotalMiB+r.OtherMiB)
	return r
}

// Advice returns a message suffix that names the setting with which the pool accepts more, or "" if none helps.
func (r Room) Advice() string {
	if r.Thick || r.WrittenMiB >= r.TotalMiB {
		return ""
	}
	return "; a higher disk_allocation_ratio allows more"
}

// roomFor returns a function that adjusts a pool's room to the disks that op brings there.
func (t *transition) roomFor(op *Operation) func(Room) Room {
	return func(r Room) Room { return t.adjustRoom(op, r) }
}

// AdjustRoom returns the room of a pool for the disks that the operation brings there.
func (o *Operation) AdjustRoom(r Room) Room {
	if o.Kind == Undelete {
		r = r.Returning()
	}
	r.Existing = o.Action == Migrate || o.Action == MoveDisks || o.Action == PlaceReplica || o.Kind == Undelete
	return r
}

// adjustRoom is Operation.AdjustRoom at the record's level.
func (st State) adjustRoom(o *Operation, r Room) Room {
	r = o.AdjustRoom(r)
	r.Existing = r.Existing && st.Level >= levelRealSize
	return r
}

// AllowedMiB returns how much of the pool may be allocated in total. That is total*ratio, rounded down, as in Nova,
// except that written space cannot be overcommitted. A nearly full pool therefore accepts nothing more at any ratio.
func (r Room) AllowedMiB(ratio float64) int64 {
	ratio = r.Ratio(ratio)
	return min(applyRatio(r.TotalMiB, ratio), r.WrittenMiB+applyRatio(r.TotalMiB-r.WrittenMiB, ratio))
}

// Ratio returns the overcommit ratio that applies to the pool, given that of its host.
func (r Room) Ratio(ofHost float64) float64 {
	if r.Thick {
		return min(ofHost, 1)
	}
	return ofHost
}
