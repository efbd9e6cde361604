package hardware

import "reflect"

// Needs is what a flavor and an image ask of a host. A nil *Needs asks for nothing, and has all methods.
type Needs struct {
	// Cells are the guest's NUMA cells, each of which gets a host cell of its own. A guest that only asks for PCI
	// devices has none.
	Cells          []GuestCell    `json:"cells,omitempty"`
	CPUPolicy      CPUPolicy      `json:"cpu_policy,omitempty"`
	ThreadPolicy   ThreadPolicy   `json:"cpu_thread_policy,omitempty"`
	EmulatorPolicy EmulatorPolicy `json:"emulator_threads_policy,omitempty"`
	PageSize       PageSize       `json:"page_size,omitempty"`
	PCI            []PCIRequest   `json:"pci,omitempty"`
}

// GuestCell is a NUMA cell as the guest sees it.
type GuestCell struct {
	VCPUs     CPUSet `json:"vcpus"`
	Dedicated CPUSet `json:"dedicated,omitempty"` // those of VCPUs that are pinned
	MemoryMiB int64  `json:"memory"`
}

func (c *GuestCell) sharedVCPUs() int { return len(c.VCPUs) - len(c.Dedicated) }

// CPUPolicy is a value of hw:cpu_policy. The zero value stands for "shared".
type CPUPolicy string

// The CPU policies that pin vCPUs.
const (
	Dedicated CPUPolicy = "dedicated"
	Mixed     CPUPolicy = "mixed"
)

// ThreadPolicy is a value of hw:cpu_thread_policy. The zero value stands for "prefer".
type ThreadPolicy string

// The thread policies that restrict hosts.
const (
	ThreadsIsolate ThreadPolicy = "isolate"
	ThreadsRequire ThreadPolicy = "require"
)

// EmulatorPolicy is a value of hw:emulator_threads_policy. Without one, QEMU's threads run on the guest's CPUs.
type EmulatorPolicy string

// The emulator policies.
const (
	EmulatorShare   EmulatorPolicy = "share"   // on the host's cpu_shared_set
	EmulatorIsolate EmulatorPolicy = "isolate" // on one more dedicated CPU
)

// PageSize is a value of hw:mem_page_size: a size in KiB, one of the constants, or 0 if none is asked for.
type PageSize int64

// The page sizes that depend on the host.
const (
	PagesSmall PageSize = -1
	PagesLarge PageSize = -2
	PagesAny   PageSize = -3
)

// PCIRequest asks for Count devices, each of which is of one of the Kinds.
type PCIRequest struct {
	Alias  string     `json:"alias"`
	Count  int        `json:"count"`
	Kinds  []PCIKind  `json:"kinds"`
	Policy NUMAPolicy `json:"numa_policy,omitempty"`
}

// PCIKind describes devices. An empty field matches any, but a physical function must be asked for by its type.
type PCIKind struct {
	Vendor  string     `json:"vendor_id,omitempty"`
	Product string     `json:"product_id,omitempty"`
	Type    DeviceType `json:"device_type,omitempty"`
}

// Alias is the name by which flavors ask for a kind of device. Aliases of the same name are alternatives.
type Alias struct {
	Name    string     `json:"name"`
	Vendor  string     `json:"vendor_id,omitempty"`
	Product string     `json:"product_id,omitempty"`
	Type    DeviceType `json:"device_type,omitempty"`
	Policy  NUMAPolicy `json:"numa_policy,omitempty"`
}

// NUMAPolicy says how near to a guest's cells its devices must be. The zero value stands for NUMALegacy.
type NUMAPolicy string

// The values of hw:pci_numa_affinity_policy.
const (
	NUMARequired  NUMAPolicy = "required"  // in one of its cells
	NUMALegacy    NUMAPolicy = "legacy"    // there, or in no known cell
	NUMASocket    NUMAPolicy = "socket"    // on the socket of one of its cells
	NUMAPreferred NUMAPolicy = "preferred" // anywhere
)

// Equal reports whether two guests ask for the same.
func (n *Needs) Equal(other *Needs) bool { return n == other || reflect.DeepEqual(n, other) }

// PinnedVCPUs returns how many vCPUs get a CPU of their own, and so don't count against the shared CPUs.
func (n *Needs) PinnedVCPUs() int {
	if n == nil {
		return 0
	}
	count := 0
	for _, c := range n.Cells {
		count += len(c.Dedicated)
	}
	return count
}

// HasDevices reports whether the guest asks for PCI devices, with which it can't move live.
func (n *Needs) HasDevices() bool { return n != nil && len(n.PCI) > 0 }
