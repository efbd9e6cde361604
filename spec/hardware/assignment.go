package hardware

import "reflect"

// Assignment is what a guest holds on one host. A nil *Assignment holds nothing, and has all methods.
type Assignment struct {
	Needs Needs          `json:"needs"`
	Cells []AssignedCell `json:"cells,omitempty"` // one for each of Needs.Cells
	// Emulator is where QEMU's own threads run. With EmulatorIsolate, it is one CPU that the guest holds.
	Emulator CPUSet `json:"emulator,omitempty"`
	// Threads is the number of threads per core to show the guest: each run of so many vCPUs shares a core. 0 means 1.
	Threads int      `json:"threads,omitempty"`
	Devices []Device `json:"devices,omitempty"` // in the order of Needs.PCI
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

// HeldCPUs returns the CPUs that no other guest may use.
func (a *Assignment) HeldCPUs() CPUSet {
	if a == nil {
		return nil
	}
	var held []int
	for _, c := range a.Cells {
		held = append(append(held, c.Pins...), c.Reserved...)
	}
	return NewCPUSet(held...)
}

// CPUsOf returns the CPUs on which a vCPU runs, or nil if it floats on all shared CPUs.
func (a *Assignment) CPUsOf(vcpu int) CPUSet {
	if a == nil {
		return nil
	}
	for i, guest := range a.Needs.Cells {
		for k, pinned := range guest.Dedicated {
			if pinned == vcpu {
				return CPUSet{a.Cells[i].Pins[k]}
			}
		}
		if guest.VCPUs.Has(vcpu) {
			return a.Cells[i].Shared
		}
	}
	return nil
}

// HugeMiB returns how much of the guest's memory is in huge pages.
func (a *Assignment) HugeMiB() int64 {
	if a == nil {
		return 0
	}
	var sum int64
	for i, c := range a.Cells {
		if c.HugePageKiB != 0 {
			sum += a.Needs.Cells[i].MemoryMiB
		}
	}
	return sum
}
