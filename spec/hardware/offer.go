package hardware

import "slices"

// Offer is what a host has for guests. A nil *Offer is that of a host whose topology is unknown.
type Offer struct {
	Dedicated CPUSet // the CPUs to which vCPUs can be pinned
	Shared    CPUSet // the CPUs on which other vCPUs float; none if the block names only dedicated ones
	// Partitioned is set if the host's block names either set. Unpinned guests are then confined to Shared.
	Partitioned bool
	HugeMiB     int64 // the memory in huge pages, which other guests can't use

	topology *Topology
	cells    []offeredCell
	devices  []Device // those that the block lists
	hasSMT   bool
}

// offeredCell is a cell within the limits of the host's block.
type offeredCell struct {
	*Cell
	dedicated, shared CPUSet
	pools             []offeredPool // never empty
}

// offeredPool is a PagePool in KiB. Pages that are reserved or foreign aren't usable.
type offeredPool struct{ size, total, usable int64 }

const smallPageKiB = 4

// NewOffer narrows a topology by a host's block. It returns nil for a nil topology.
func NewOffer(t *Topology, c Config) *Offer {
	if t == nil {
		return nil
	}
	o := &Offer{Partitioned: len(c.DedicatedSet)+len(c.SharedSet) > 0, topology: t, devices: filter(t.Devices, c.Lists)}
	for i := range t.Cells {
		cpus := NewCPUSet(slices.Concat(t.Cells[i].Cores...)...)
		cell := offeredCell{&t.Cells[i], cpus.Intersect(c.DedicatedSet), cpus, c.poolsOf(&t.Cells[i])}
		if o.Partitioned {
			cell.shared = cpus.Intersect(c.SharedSet).Without(cell.dedicated)
		}
		for _, pool := range cell.pools[1:] {
			o.HugeMiB += pool.total >> 10
		}
		o.Dedicated, o.Shared = o.Dedicated.Union(cell.dedicated), o.Shared.Union(cell.shared)
		o.cells, o.hasSMT = append(o.cells, cell), o.hasSMT || len(cpus) > len(cell.Cores)
	}
	return o
}

func (c Config) poolsOf(cell *Cell) (pools []offeredPool) {
	for _, p := range filter(cell.Pages, func(p PagePool) bool { return p.SizeKiB > 0 }) {
		usable := p.Total - p.Foreign
		for _, r := range c.ReservedPages {
			if r.Cell == cell.ID && r.SizeKiB == p.SizeKiB {
				usable -= int64(r.Count)
			}
		}
		pools = append(pools, offeredPool{p.SizeKiB, p.Total * p.SizeKiB, usable * p.SizeKiB})
	}
	if pools == nil {
		return []offeredPool{{smallPageKiB, cell.MemoryMiB << 10, cell.MemoryMiB << 10}}
	}
	return pools
}

// room is what is left of a cell.
type room struct {
	*offeredCell
	free        CPUSet  // of the dedicated CPUs
	freeKiB     []int64 // by pool
	sharedVCPUs int
	usedMiB     int64
}

// roomsBeside returns what the taken assignments leave of each cell.
func (o *Offer) roomsBeside(taken []*Assignment) []*room {
	held, rooms := heldCPUs(taken).Union(o.topology.ForeignCPUs), make([]*room, len(o.cells))
	for i := range o.cells {
		r := &room{offeredCell: &o.cells[i], free: o.cells[i].dedicated.Without(held)}
		for _, pool := range r.pools {
			r.freeKiB = append(r.freeKiB, pool.usable)
		}
		for _, a := range taken {
			for guest, at := range a.cells {
				if at.HostCell != r.ID {
					continue
				}
				r.sharedVCPUs, r.usedMiB = r.sharedVCPUs+guest.sharedVCPUs(), r.usedMiB+guest.MemoryMiB
				if pool := r.poolOf(at); pool >= 0 {
					r.freeKiB[pool] -= guest.MemoryMiB << 10
				}
			}
		}
		rooms[i] = r
	}
	return rooms
}

// InUse returns the dedicated CPUs and the memory in huge pages that are taken, reserved or foreign.
func (o *Offer) InUse(taken []*Assignment) (cpus int, hugeMiB int64) {
	for _, r := range o.roomsBeside(taken) {
		cpus += len(r.dedicated) - len(r.free)
		for i := 1; i < len(r.pools); i++ {
			hugeMiB += (r.pools[i].total - r.freeKiB[i]) >> 10
		}
	}
	return cpus, hugeMiB
}

// poolOf returns the index of the pool that backs a guest's cell, or -1.
func (c *offeredCell) poolOf(at *AssignedCell) int {
	if at.HugePageKiB == 0 {
		return 0
	}
	return slices.IndexFunc(c.pools, func(p offeredPool) bool { return p.size == at.HugePageKiB })
}
