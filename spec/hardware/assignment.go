package hardware

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// Assignment is what a guest holds on one host. A nil *Assignment holds nothing, and has all methods.
type Assignment struct {
	Needs Needs          `json:"needs"`
	Cells []AssignedCell `json:"cells,omitempty"` // one for each of Needs.Cells
	// Emulator is where QEMU's own threads run. With EmulatorIsolate, it is one CPU that the guest holds.
	Emulator CPUSet   `json:"emulator,omitempty"`
	Devices  []Device `json:"devices,omitempty"` // in the order of Needs.PCI
}

// AssignedCell is the place of a guest's cell.
type AssignedCell struct {
	HostCell int    `json:"host_cell"`
	Pins     []int  `json:"pins,omitempty"`     // the CPU of each vCPU of GuestCell.Dedicated
	Shared   CPUSet `json:"shared,omitempty"`   // the CPUs on which its other vCPUs float
	Reserved CPUSet `json:"reserved,omitempty"` // CPUs that it holds without a vCPU on them
	// HugePageKiB is the size of the huge pages that back its memory, or 0 for small pages.
	HugePageKiB int64 `json:"huge_page_kib,omitempty"`
}

// Asked returns the needs that the assignment meets.
func (a *Assignment) Asked() *Needs {
	if a == nil {
		return nil
	}
	return &a.Needs
}

// Equal reports whether two assignments are the same.
func (a *Assignment) Equal(other *Assignment) bool { return a == other || reflect.DeepEqual(a, other) }

// cells yields each cell of the guest with its place.
func (a *Assignment) cells(yield func(*GuestCell, *AssignedCell) bool) {
	for i := 0; a != nil && i < min(len(a.Cells), len(a.Needs.Cells)); i++ {
		if !yield(&a.Needs.Cells[i], &a.Cells[i]) {
			return
		}
	}
}

// HeldCPUs returns the CPUs that no other guest may use.
func (a *Assignment) HeldCPUs() CPUSet { return heldCPUs([]*Assignment{a}) }

func heldCPUs(taken []*Assignment) CPUSet {
	var held []int
	for _, a := range taken {
		for i := 0; a != nil && i < len(a.Cells); i++ {
			held = append(append(held, a.Cells[i].Pins...), a.Cells[i].Reserved...)
		}
	}
	return NewCPUSet(held...)
}

// CPUsOf returns the CPUs on which a vCPU runs, or nil if it floats on all shared CPUs.
func (a *Assignment) CPUsOf(vcpu int) CPUSet {
	for guest, at := range a.cells {
		if i := slices.Index(guest.Dedicated, vcpu); i >= 0 && i < len(at.Pins) {
			return CPUSet{at.Pins[i]}
		}
		if guest.VCPUs.Has(vcpu) {
			return at.Shared
		}
	}
	return nil
}

// HugeMiB returns how much of the guest's memory is in huge pages.
func (a *Assignment) HugeMiB() (sum int64) {
	for guest, at := range a.cells {
		if at.HugePageKiB != 0 {
			sum += guest.MemoryMiB
		}
	}
	return sum
}

// Union returns what one guest holds while it may have either assignment, as during a resize. The result is only fit
// to be counted as taken.
func Union(a, b *Assignment) *Assignment {
	if a == nil || b == nil || a == b {
		return cmp.Or(a, b)
	}
	u := &Assignment{Devices: slices.Concat(a.Devices, filter(b.Devices, func(d Device) bool {
		return !slices.Contains(a.Devices, d)
	}))}
	for _, one := range []*Assignment{a, b} {
		for guest, at := range one.cells {
			i := slices.IndexFunc(u.Cells, at.samePool)
			if i < 0 {
				i, u.Needs.Cells = len(u.Cells), append(u.Needs.Cells, GuestCell{})
				u.Cells = append(u.Cells, AssignedCell{HostCell: at.HostCell, HugePageKiB: at.HugePageKiB})
			}
			most := &u.Needs.Cells[i]
			most.VCPUs = span(0, max(len(most.VCPUs), guest.sharedVCPUs()))
			most.MemoryMiB = max(most.MemoryMiB, guest.MemoryMiB)
			u.Cells[i].Reserved = u.Cells[i].Reserved.Union(at.Pins).Union(at.Reserved)
		}
	}
	return u
}

func (c *AssignedCell) samePool(other AssignedCell) bool {
	return c.HostCell == other.HostCell && c.HugePageKiB == other.HugePageKiB
}

// String describes the assignment, such as "NUMA cell 1 (CPUs 8-11, 2MiB pages), PCI 0000:81:00.0".
func (a *Assignment) String() string {
	if a == nil {
		return "none"
	}
	var parts []string
	for _, at := range a.Cells {
		var has []string
		if held := at.Reserved.Union(at.Pins); len(held) > 0 {
			has = append(has, "CPUs "+held.String())
		}
		if len(at.Shared) > 0 {
			has = append(has, "shared CPUs "+at.Shared.String())
		}
		if at.HugePageKiB != 0 {
			has = append(has, FormatPageSize(at.HugePageKiB)+" pages")
		}
		parts = append(parts, fmt.Sprintf("NUMA cell %d (%s)", at.HostCell, strings.Join(has, ", ")))
	}
	for _, d := range a.Devices {
		parts = append(parts, "PCI "+d.Address)
	}
	return strings.Join(parts, ", ")
}
