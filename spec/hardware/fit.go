package hardware

// Offer is what a host has for guests. A nil *Offer is that of a host whose topology is unknown.
type Offer struct {
	Dedicated CPUSet // the CPUs to which vCPUs can be pinned
	Shared    CPUSet // the CPUs on which other vCPUs float
	// Partitioned is set if the host's block names either set. Unpinned guests are then confined to Shared.
	Partitioned bool
	HugeMiB     int64 // the memory in huge pages, which other guests can't use
}

// Ratios are a host's overcommit ratios. They apply to each cell.
type Ratios struct{ CPU, RAM float64 }

const unfinished = "guests' hardware can't be placed yet"

// NewOffer narrows a topology by a host's block. It returns nil for a nil topology.
func NewOffer(t *Topology, c Config) *Offer { return nil }

// Lists reports whether a device_spec matches a device.
func (c Config) Lists(d Device) bool { return false }

// Simulate returns the topology of a simulated host. It has a device for each device_spec with a full address.
func Simulate(cpus int, ramMiB int64, s Shape, c Config) *Topology { return nil }

// Parse returns what a flavor and an image ask for, or nil if that is nothing.
func Parse(vcpus int, ramMiB int64, extraSpecs, properties map[string]string, aliases []Alias) (*Needs, error) {
	return nil, nil
}

// Fit assigns hardware beside what is taken, or returns the reason why it can't. Nil needs get nil and no reason.
func Fit(o *Offer, taken []*Assignment, n *Needs, r Ratios) (*Assignment, string) {
	return nil, unfinished
}

// FitLive is Fit for a guest that arrives live, and so keeps its page sizes and the topology that it sees.
func FitLive(o *Offer, taken []*Assignment, from *Assignment, r Ratios) (*Assignment, string) {
	return nil, unfinished
}

// Conflict returns why a guest can't hold a beside what is taken, or "".
func Conflict(o *Offer, taken []*Assignment, a *Assignment) string { return unfinished }

// Contends reports whether two assignments on one host have a CPU, a device or a pool of huge pages in common.
func Contends(a, b *Assignment) bool { return true }
