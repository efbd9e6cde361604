package placement

import "sort"

// Room returns how many instances like r host i takes, one after the other. r may have no group, hints or volumes.
func (x *Index) Room(r *Request, i int) int {
	if !x.Accepts(r, i) {
		return 0
	}
	h := x.fleet.Hosts[i]
	pool := h.Pool(r.Pool)
	used, space := h.used, *pool.used
	defer func() { h.used, *pool.used = used, space }()
	most := h.freeMemoryMiB() / max(1, r.Size.MemoryMiB)
	if r.Size.HugeMiB > 0 {
		most = h.stock.free(hugeMiB) / r.Size.HugeMiB
	}
	return sort.Search(h.HardwareRoom(r.Demand, int(most)), func(n int) bool {
		disks := int64(n) * r.Size.TotalDiskMiB()
		h.used.VCPUs, h.used.Instances = used.VCPUs+n*r.Size.SharedVCPUs(), used.Instances+n
		h.used.MemoryMiB = used.MemoryMiB + int64(n)*r.Size.OrdinaryMiB()
		h.used.DiskMiB, *pool.used = used.DiskMiB+disks, space+disks
		return !passes(x.dynamic, x.fleet, r, i)
	})
}
