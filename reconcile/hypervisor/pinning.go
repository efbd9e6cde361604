package hypervisor

import (
	"context"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/spec/hardware"
)

// Pinning is the part of a host's hardware that a domain is to get. The zero value lets it run anywhere.
type Pinning struct {
	Assignment *hardware.Assignment `json:",omitempty"`
	// Shared confines a guest without NUMA cells to these CPUs.
	Shared hardware.CPUSet `json:",omitempty"`
}

// HasCells reports whether the guest has NUMA cells. It can't grow while it runs then.
func (p Pinning) HasCells() bool { return p.Assignment != nil && len(p.Assignment.Cells) > 0 }

// Devices returns the addresses of the guest's PCI devices.
func (p Pinning) Devices() (addresses []string) {
	if p.Assignment != nil {
		for _, d := range p.Assignment.Devices {
			addresses = append(addresses, d.Address)
		}
	}
	return addresses
}

// CheckPinning refuses an assignment that was made for another size. libvirt would take the size from the cells.
func (def *Definition) CheckPinning() error {
	if !def.Pinning.HasCells() {
		return nil
	}
	vcpus, memory := 0, int64(0)
	for _, c := range def.Pinning.Assignment.Needs.Cells {
		vcpus, memory = vcpus+len(c.VCPUs), memory+c.MemoryMiB
	}
	if vcpus != def.VCPUs || memory != def.MemoryMiB {
		return fmt.Errorf("NUMA cells with %d vCPUs and %d MiB: want %d and %d", vcpus, memory, def.VCPUs, def.MemoryMiB)
	}
	return nil
}

// Binding is the part of its host's hardware that a domain's definition names, whoever wrote that.
type Binding struct {
	CPUs    hardware.CPUSet `json:"cpus,omitempty"`   // where its vCPUs may run; nil if one of them may run anywhere
	Pinned  hardware.CPUSet `json:"pinned,omitempty"` // see NewBinding
	Pages   []BoundPages    `json:"pages,omitempty"`
	Devices []string        `json:"devices,omitempty"` // PCI addresses
}

// BoundPages is memory of a domain that lies in huge pages.
type BoundPages struct {
	Cells     []int `json:"cells,omitempty"`    // the host's cells from which it may come; nil: any
	SizeKiB   int64 `json:"size_kib,omitempty"` // 0: the host's default
	MemoryMiB int64 `json:"memory_mib"`
}

// NewBinding returns the binding of a domain whose vCPUs have the given affinities, or nil if nothing binds it. A set
// of CPUs counts as pinned if at least as many vCPUs are confined to it.
func NewBinding(affinities []hardware.CPUSet, pages []BoundPages, devices []string) *Binding {
	b, confined := Binding{Pages: pages, Devices: devices}, map[string]int{}
	for _, cpus := range affinities {
		key := cpus.String()
		confined[key]++
		if confined[key] == 1 {
			b.CPUs = b.CPUs.Union(cpus)
		}
		if confined[key] == len(cpus) {
			b.Pinned = b.Pinned.Union(cpus)
		}
	}
	if confined[""] > 0 {
		b.CPUs = nil
	}
	if len(b.CPUs)+len(b.Pinned)+len(pages)+len(devices) == 0 {
		return nil
	}
	return new(b)
}

// WithNext adds to the binding of a running domain what it will take at its next start. Either may be nil.
func (b *Binding) WithNext(next *Binding) *Binding {
	if next == nil {
		return b
	}
	var both Binding
	if b != nil {
		both = *b
	}
	both.Pinned = both.Pinned.Union(next.Pinned)
	both.Devices = slices.Compact(slices.Sorted(slices.Values(slices.Concat(both.Devices, next.Devices))))
	if both.Pages == nil {
		both.Pages = next.Pages
	}
	return &both
}

// HardwareSurveyor is implemented by hosts that can give hardware to guests. Its calls only read.
type HardwareSurveyor interface {
	// ListDevices returns the host's PCI devices other than bridges, by address. Each costs a call; see WithMaxAge.
	ListDevices(ctx context.Context) ([]hardware.Device, error)
	// CheckHugePages returns the reason why guests can't use huge pages of a size even if some are free, or "".
	CheckHugePages(ctx context.Context, sizeKiB int64) (fault string, err error)
}
