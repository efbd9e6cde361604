package placement

import (
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/planner/compat"
	"github.com/novaplan/novaplan/spec"
)

// Built describes the virtual machine that an instance was created as. It stays the same on every host.
type Built struct {
	VirtType string // "kvm" or "qemu"
	Arch     string
	Machine  string // pc-q35-7.2
	CPU      string // see hypervisor.Definition
}

// compatibility passes hosts that can run an instance as it was built, and have its hardware. An unknown property does
// not reject a host: the host itself refuses a guest that it cannot run, and the guest stays where it was.
func compatibility() Filter {
	lack := func(f *Fleet, r *Request, i int) string {
		if reason := r.Barred[f.Hosts[i].Address]; reason != "" {
			return "the host " + reason
		}
		if r.SPICE && f.Hosts[i].LacksSPICE() {
			return "wants a SPICE display, the host's QEMU has no SPICE"
		}
		if reason := f.Hosts[i].MissingHardware(r.Hardware); reason != "" {
			return reason
		}
		if types := f.Hosts[i].machineTypes(); types.Lacks(r.Machine) {
			return fmt.Sprintf("wants the machine type %s, %s", r.Machine, types.Alternatives(r.Machine))
		}
		if r.LargeQueues && f.Hosts[i].refusesLargeQueues() {
			return "runs with larger virtio queues than QEMU 11.1 and later can load; use novaplan migrate -cold"
		}
		if reason := f.Hosts[i].MissingCPU(r.CPU); reason != "" {
			return reason
		}
		if r.Built == nil {
			return ""
		}
		return f.Hosts[i].incompatibility(r.Built)
	}
	return Filter{
		Name: "compatibility", Static: true,
		Passes: func(f *Fleet, r *Request, i int) bool { return lack(f, r, i) == "" },
		Why:    lack,
	}
}

// LacksSPICE reports whether the host's QEMU is known to have no SPICE, like that of RHEL 9.
func (h *Host) LacksSPICE() bool { return h.Capabilities[spec.CapabilitySPICE] == "false" }

// MissingHardware describes a device or firmware that the host is known to lack or an unmet trait, or returns "".
func (h *Host) MissingHardware(wanted compat.Hardware) string {
	switch missing := wanted.Missing(h.Arch, h.Capabilities[compat.CapabilityUnsupported]); {
	case missing == compat.NICSlot:
		return "needs libvirt 8.2 and QEMU 6.1 for the slot of a NIC"
	case missing != "":
		return "needs " + missing + ", which the host's QEMU doesn't offer"
	}
	if wanted == "" {
		return ""
	}
	return compat.HostTraits{Arch: h.Arch, Capabilities: h.Capabilities, Custom: h.Traits}.Unmet(wanted)
}

func (h *Host) machineTypes() compat.MachineTypes {
	return compat.MachineTypes(h.Capabilities[compat.CapabilityMachineTypes])
}

// lacksMaximumCPU reports whether the host's libvirt is too old for the CPU of an emulated guest that has none of its
// own.
func (h *Host) lacksMaximumCPU() bool {
	version, known := compat.ParseVersion(h.Capabilities["libvirt_version"])
	return known && version < 7_001_000
}

// Runs reports whether every host can run b. A request can then leave Built nil, and share a class with others.
func (f *Fleet) Runs(b *Built) bool {
	return !slices.ContainsFunc(f.Hosts, func(h *Host) bool { return h.incompatibility(b) != "" })
}

// incompatibility describes why the host cannot run b, or returns "". Emulation is possible wherever KVM is.
func (h *Host) incompatibility(b *Built) string {
	switch {
	case b.VirtType == "kvm" && len(h.VirtTypes) > 0 && !slices.Contains(h.VirtTypes, "kvm"):
		return "runs with kvm, the host has only " + strings.Join(h.VirtTypes, ", ")
	case b.Arch != "" && h.Arch != "" && canonicalArch(b.Arch) != canonicalArch(h.Arch):
		return fmt.Sprintf("is built for %s, the host is %s", b.Arch, h.Arch)
	}
	if reason := h.unsupportedMachine(b.Machine); reason != "" {
		return reason
	}
	if b.VirtType == "qemu" && b.CPU == "" && b.Arch == "x86_64" && h.lacksMaximumCPU() {
		return "has the emulated CPU \"maximum\", which needs libvirt 7.1"
	}
	if lacks := h.LacksCPU[b.CPU]; lacks != "" {
		return "has a CPU that the host can't give it: it lacks " + lacks
	}
	return ""
}

// unsupportedMachine describes a machine type that the host doesn't know, or returns "".
func (h *Host) unsupportedMachine(machine string) string {
	switch types := h.machineTypes(); {
	case types == "":
		return h.tooNewMachine(machine)
	case types.Lacks(machine):
		return fmt.Sprintf("is a machine of type %s, %s", machine, types.Alternatives(machine))
	}
	return ""
}

// tooNewMachine is unsupportedMachine for a host whose list of types is unknown. Each QEMU release adds the types of
// its own version, and a distribution's types carry the distribution's version.
func (h *Host) tooNewMachine(machine string) string {
	if machine == h.Machine {
		return ""
	}
	maker, wants, ok := compat.ReleaseOf(machine)
	if !ok {
		return ""
	}
	newest, known := compat.ParseVersion(h.Capabilities["hypervisor_version"])
	if maker != "" {
		var by string
		if by, newest, known = compat.ReleaseOf(h.Machine); by != maker {
			return ""
		}
	}
	if !known || newest >= wants {
		return ""
	}
	return fmt.Sprintf("is a machine of type %s, the host knows those up to %s%d.%d",
		machine, maker, newest/1_000_000, newest/1_000%1_000)
}
