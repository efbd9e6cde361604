package domainxml

import (
	"fmt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// memorySlots is how often a guest can be given more memory before its next start.
const memorySlots = 16

// room is what a machine is built for beyond what it begins with; zero where it isn't for more.
type room struct{ hypervisor.Most }

// roomOf is the room of an x86 machine: others differ in what can be plugged in. A topology that somebody chose has as
// many vCPUs as it has.
func roomOf(def hypervisor.Definition) room {
	var r room
	if !isX86(def.Arch) {
		return r
	}
	if def.Most.VCPUs > def.VCPUs && def.Topology == (hypervisor.Topology{}) {
		r.VCPUs = def.Most.VCPUs
	}
	if def.Most.MemoryMiB > def.MemoryMiB {
		r.MemoryMiB = def.Most.MemoryMiB
	}
	return r
}

func (r room) vcpus(now int) vcpu {
	if r.VCPUs == 0 {
		return vcpu{Placement: "static", Count: now}
	}
	return vcpu{Placement: "static", Current: now, Count: r.VCPUs}
}

func (r room) memory() *slots {
	if r.MemoryMiB == 0 {
		return nil
	}
	return &slots{Slots: memorySlots, Unit: "MiB", Value: r.MemoryMiB}
}

// numa is the one node that a machine must have so that memory can be plugged in.
func (r room) numa(def hypervisor.Definition) string {
	if r.MemoryMiB == 0 {
		return ""
	}
	return fmt.Sprintf(`<numa><cell id="0" cpus="0-%d" memory="%d" unit="MiB"/></numa>`,
		max(def.VCPUs, r.VCPUs)-1, def.MemoryMiB)
}

// MemoryXML is a piece of memory to be plugged into a running domain beside what it has. libvirt refuses a second
// device of one alias, so only one piece comes on top of that, however often it is asked for because an answer was
// lost.
func MemoryXML(mib, has int64) string {
	return fmt.Sprintf(
		`<memory model="dimm"><target><size unit="MiB">%d</size><node>0</node></target><alias name="ua-np-memory-beside-%d"/></memory>`, mib, has)
}
