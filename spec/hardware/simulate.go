package hardware

import (
	"slices"
	"strconv"
	"strings"
)

// Simulate returns the topology of a simulated host. Its CPUs are numbered core by core, and each cell is a socket.
// It has a device for each device_spec with a full address, and its cells divide the buses 00 to ff among them.
func Simulate(cpus int, ramMiB int64, s Shape, c Config) *Topology {
	cells, threads := min(max(s.Cells, 1), MaxCells), max(s.Threads, 1)
	cpus = min(cpus, MaxCPUs)
	t := &Topology{}
	for id := range cells {
		share := func(all int64) int64 { return (all + int64(cells-1-id)) / int64(cells) }
		mib, pages2M, pages1G := share(ramMiB), share(int64(s.Pages2M)), share(int64(s.Pages1G))
		t.Cells = append(t.Cells, Cell{ID: id, Socket: id, MemoryMiB: mib, Pages: []PagePool{
			{SizeKiB: smallPageKiB, Total: max(mib-2*pages2M-1024*pages1G, 0) << 10 / smallPageKiB},
			{SizeKiB: 2 << 10, Total: pages2M}, {SizeKiB: 1 << 20, Total: pages1G},
		}})
	}
	for core := range slices.Chunk(span(0, cpus), threads) {
		cell := &t.Cells[core[0]*cells/cpus]
		cell.Cores = append(cell.Cores, core)
	}
	for _, d := range c.DeviceSpecs {
		// The digits of a full address make the number of its IOMMU group, which other devices thus don't change.
		if n, err := strconv.ParseInt(strings.NewReplacer(":", "", ".", "").Replace(d.Address), 16, 0); err == nil {
			t.Devices = append(t.Devices, Device{Address: d.Address, Vendor: d.Vendor, Product: d.Product,
				Type: TypePCI, Cell: int(n>>12&0xff) * cells / 256, IOMMUGroup: int(n)})
		}
	}
	slices.SortStableFunc(t.Devices, func(a, b Device) int { return strings.Compare(a.Address, b.Address) })
	t.Devices = slices.CompactFunc(t.Devices, Device.overlaps)
	return t
}
