package simulation

import (
	"fmt"
	"maps"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hardware"
)

// cellHugeMiB is the memory in huge pages that each of a host's two cells has, beyond hostRAM.
const cellHugeMiB = 1024

// addHardware adds guests that compete for dedicated CPUs, huge pages and PCI devices.
func (w *workload) addHardware() {
	w.hardware = true
	for _, kind := range []string{"pinned", "gpu"} {
		w.blocks = append(w.blocks, &block{
			kind: kind, name: kind, count: 2, maxCount: 3, pool: "pool.share", flavor: spec.NewAddress("flavor", kind),
			power: spec.Running,
		})
	}
}

// hardwareOf returns the block of the i-th host. Hosts differ, so that a guest that keeps its pins in a move shows.
func hardwareOf(i int) (c hardware.Config) {
	for cpu := range 2 * hostCPUs {
		if n := (cpu + 3*i) % hostCPUs; n < 3 {
			c.DedicatedSet = append(c.DedicatedSet, cpu)
		} else if n >= hostCPUs/2 {
			c.SharedSet = append(c.SharedSet, cpu)
		}
	}
	for _, bus := range []int{0x10 + i, 0x90 + i} {
		c.DeviceSpecs = append(c.DeviceSpecs,
			hardware.DeviceSpec{Address: fmt.Sprintf("0000:%x:00.0", bus), Vendor: "10de", Product: "1eb8"})
	}
	return c
}

// offerHardware adds that hardware to the hosts. They keep their capacity for other guests.
func offerHardware(s *spec.Spec) {
	for i := range s.Hosts {
		h := &s.Hosts[i]
		h.Hardware, h.Capacity.VCPUs, h.Capacity.RAM = hardwareOf(i), 2*hostCPUs, hostRAM+2*cellHugeMiB
		h.Capacity.Shape = hardware.Shape{Cells: 2, Threads: 2, Pages2M: cellHugeMiB}
	}
	s.Scheduler.PCIAliases = []hardware.Alias{{Name: "gpu", Vendor: "10de", Product: "1eb8"}}
	flavors := map[string]map[string]string{
		"pinned": {"hw:cpu_policy": "dedicated", "hw:mem_page_size": "large", "hw:emulator_threads_policy": "isolate"},
		"wide":   {"hw:cpu_policy": "dedicated", "hw:mem_page_size": "large", "hw:numa_nodes": "2"},
		"gpu":    {"pci_passthrough:alias": "gpu:1"},
		"near":   {"pci_passthrough:alias": "gpu:1", "hw:cpu_policy": "dedicated"},
	}
	for _, name := range slices.Sorted(maps.Keys(flavors)) {
		s.Flavors = append(s.Flavors, spec.Flavor{
			Address: spec.NewAddress("flavor", name), Name: name, VCPUs: 2, RAM: 1024, Disk: 1024, ExtraSpecs: flavors[name],
		})
	}
}

// checkHardware checks that guests stay within their host's sets, and that nothing is given twice (I5). A host refuses
// to start a guest on used pages or devices, so idle guests that are off count too.
func (s *simulation) checkHardware(truth sim.Truth, st state.State) {
	if !s.workload.hardware {
		return
	}
	used, idle := map[string]int64{}, map[string]bool{}
	for _, in := range st.Instances.All() {
		idle[in.UUID] = st.Busy(in.Address) == nil
	}
	for _, d := range truth.Domains {
		if d.Stamp == nil || d.Stamp.Adopted || !d.Power.Active() && !(idle[d.UUID] && s.isPlanned(st, d)) {
			continue
		}
		s.checkSets(d)
		if key := d.Host + " " + d.UUID; !s.isPlanned(st, d) || s.ledger.lateArrivals[key] {
			s.ledger.lateArrivals[key] = true
			continue
		}
		take := func(what string, amount, limit int64) {
			used[d.Host+what] += amount
			if used[d.Host+what] > limit {
				s.failf("I5: %s and another guest have %s of %s", d.Name, what, d.Host)
			}
		}
		a := d.Pinning.Assignment
		for _, cpu := range a.HeldCPUs() {
			take(fmt.Sprint("CPU ", cpu), 1, 1)
		}
		for _, address := range d.Pinning.Devices() {
			take("device "+address, 1, 1)
		}
		for i := 0; a.HugeMiB() > 0 && i < len(a.Cells); i++ {
			take(fmt.Sprint("the pages in cell ", a.Cells[i].HostCell), a.Needs.Cells[i].MemoryMiB, cellHugeMiB)
		}
	}
}

func (s *simulation) checkSets(d sim.DomainTruth) {
	c := hardwareOf(int(d.Host[len(d.Host)-1] - '1'))
	if held := d.Pinning.Assignment.HeldCPUs(); len(held.Without(c.DedicatedSet)) > 0 ||
		held == nil && !slices.Equal(d.Pinning.Shared, c.SharedSet) {
		s.failf("I5: %s has the CPUs %s%s of %s", d.Name, held, d.Pinning.Shared, d.Host)
	}
}

// checkAssignments checks that each guest of the converged fleet runs on its recorded hardware, and has it alone (I6).
func (s *simulation) checkAssignments(st state.State) {
	truth := s.world.Truth()
	clear(s.ledger.lateArrivals)
	s.checkHardware(truth, st)
	for _, in := range st.Instances.All() {
		for _, d := range truth.Domains {
			if d.UUID == in.UUID && d.Power.Active() && !in.Assignment.Equal(d.Pinning.Assignment) {
				s.stuckf("I6: %s has %+v, and the record says %+v", in.Address, d.Pinning.Assignment, in.Assignment)
			}
		}
	}
}
