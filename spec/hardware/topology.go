package hardware

// Topology is what a host reports.
type Topology struct {
	Cells   []Cell   `json:"cells,omitempty"`   // by ID
	Devices []Device `json:"devices,omitempty"` // by address
	// ForeignCPUs are those to which domains of others have pinned vCPUs.
	ForeignCPUs CPUSet `json:"foreign_cpus,omitempty"`
}

// Cell is a NUMA cell of a host.
type Cell struct {
	ID        int        `json:"id"`
	Socket    int        `json:"socket,omitempty"` // Unknown if the cell spans several
	Cores     []CPUSet   `json:"cores,omitempty"`  // the online CPUs of each core, which are siblings
	MemoryMiB int64      `json:"memory"`           // includes huge pages
	Pages     []PagePool `json:"pages,omitempty"`  // by size; the first holds the small pages
}

// Unknown stands for a cell, socket or IOMMU group that a host doesn't report.
const Unknown = -1

// PagePool is a cell's memory pages of one size.
type PagePool struct {
	SizeKiB int64 `json:"size_kib"`
	Total   int64 `json:"total"`
	Foreign int64 `json:"foreign,omitempty"` // held by domains of others
}

// Device is a PCI device of a host.
type Device struct {
	Address    string     `json:"address"`    // such as "0000:3b:00.0"
	Vendor     string     `json:"vendor_id"`  // four lower-case hex digits
	Product    string     `json:"product_id"` // likewise
	Type       DeviceType `json:"device_type"`
	Parent     string     `json:"parent,omitempty"`  // the address of a virtual function's physical function
	Cell       int        `json:"cell"`              // or Unknown
	IOMMUGroup int        `json:"iommu_group"`       // or Unknown, and then it can't be passed through
	Foreign    bool       `json:"foreign,omitempty"` // a domain of others has it
}

// DeviceType is the role of a device in SR-IOV.
type DeviceType string

// The types of devices.
const (
	TypePCI DeviceType = "type-PCI"
	TypePF  DeviceType = "type-PF"
	TypeVF  DeviceType = "type-VF"
)

// Config is what a host's block says about its hardware, with the names of nova.conf.
type Config struct {
	DedicatedSet  CPUSet          `json:"cpu_dedicated_set,omitempty"`
	SharedSet     CPUSet          `json:"cpu_shared_set,omitempty"`
	ReservedPages []ReservedPages `json:"reserved_huge_pages,omitempty"`
	DeviceSpecs   []DeviceSpec    `json:"device_spec,omitempty"`
}

// IsZero reports whether the block says nothing.
func (c Config) IsZero() bool {
	return len(c.DedicatedSet)+len(c.SharedSet)+len(c.ReservedPages)+len(c.DeviceSpecs) == 0
}

// ReservedPages are pages that no guest gets.
type ReservedPages struct {
	Cell    int   `json:"node"`
	SizeKiB int64 `json:"size_kib"`
	Count   int   `json:"count"`
}

// DeviceSpec lists devices that guests may take. An empty field matches any.
type DeviceSpec struct {
	Address string `json:"address,omitempty"` // each of its four parts may be "*"
	Vendor  string `json:"vendor_id,omitempty"`
	Product string `json:"product_id,omitempty"`
}

// Shape describes the topology of a simulated host. CPUs, memory and pages are divided evenly among its cells.
type Shape struct {
	Cells   int `json:"numa_nodes,omitempty"` // 0 means 1
	Threads int `json:"threads,omitempty"`    // per core; 0 means 1
	Pages2M int `json:"huge_pages_2m,omitempty"`
	Pages1G int `json:"huge_pages_1g,omitempty"`
}
