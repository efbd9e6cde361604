package domainxml

import (
	"fmt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// memorySlots is how many times memory can be hot-plugged between two starts.
const memorySlots = 16

// hotplugLimits holds the hot-plug limits that a domain is defined with. A zero field means that the resource can't
// grow.
type hotplugLimits struct{ hypervisor.HotplugLimits }

// hotplugLimitsFor returns the limits that apply to def. Only x86 machines have any, because other architectures differ
// in their hot-plug support. An explicit topology fixes the number of vCPUs.
func hotplugLimitsFor(def hypervisor.Definition) hotplugLimits {
	var l hotplugLimits
	if !isX86(def.Arch) || def.Pinning.HasCells() {
		return l
	}
	if def.Most.VCPUs > def.VCPUs && def.Topology == (hypervisor.Topology{}) {
		l.VCPUs = def.Most.VCPUs
	}
	if def.Most.MemoryMiB > def.MemoryMiB {
		l.MemoryMiB = def.Most.MemoryMiB
	}
	return l
}

func (l hotplugLimits) vcpuElement(current int) vcpu {
	if l.VCPUs == 0 {
		return vcpu{Placement: "static", Count: current}
	}
	return vcpu{Placement: "static", Current: current, Count: l.VCPUs}
}

func (l hotplugLimits) maxMemoryElement() *maxMemory {
	if l.MemoryMiB == 0 {
		return nil
	}
	return &maxMemory{Slots: memorySlots, Unit: "MiB", Value: l.MemoryMiB}
}

// numaXML returns the single NUMA node that memory hot-plugging requires.
func (l hotplugLimits) numaXML(def hypervisor.Definition) string {
	if l.MemoryMiB == 0 {
		return ""
	}
	return fmt.Sprintf(`<numa><cell id="0" cpus="0-%d" memory="%d" unit="MiB"/></numa>`,
		max(def.VCPUs, l.VCPUs)-1, def.MemoryMiB)
}

// MemoryXML returns a DIMM of mib MiB for a running domain that currently has currentMiB. The DIMM's alias is derived
// from currentMiB and libvirt refuses duplicate aliases, so repeating the call after a lost reply adds the memory only
// once.
func MemoryXML(mib, currentMiB int64) string {
	return fmt.Sprintf(
		`<memory model="dimm"><target><size unit="MiB">%d</size><node>0</node></target>`+
			`<alias name="ua-np-memory-beside-%d"/></memory>`,
		mib, currentMiB)
}
