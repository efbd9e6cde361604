package placement

import (
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/spec"
)

// Built describes the virtual machine that an instance was created as. It stays the same on every host.
type Built struct {
	VirtType string // "kvm" or "qemu"
	Arch     string
	Machine  string // pc-q35-7.2
	CPU      string // see hypervisor.Definition
}

// compatibility passes hosts that can run an instance as it was built, and serve its display. An unknown property does
// not reject a host: the host itself refuses a guest that it cannot run, and the guest stays where it was.
func compatibility() Filter {
	lack := func(f *Fleet, r *Request, i int) string {
		if r.SPICE && f.Hosts[i].LacksSPICE() {
			return "wants a SPICE display, the host's QEMU has no SPICE"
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
	if lacks := h.LacksCPU[b.CPU]; lacks != "" {
		return "has a CPU that the host can't give it: it lacks " + lacks
	}
	return ""
}

// unsupportedMachine describes a machine type that is too new for the host, or returns "". Each QEMU release adds the
// types of its own version and keeps older ones for years, so that guests can move between releases in both directions.
// A distribution's types carry the distribution's version.
func (h *Host) unsupportedMachine(machine string) string {
	if machine == h.Machine {
		return ""
	}
	maker, wants, ok := releaseOf(machine)
	if !ok {
		return ""
	}
	newest, known := parseVersion(h.Capabilities["hypervisor_version"])
	if maker != "" {
		var by string
		if by, newest, known = releaseOf(h.Machine); by != maker {
			return ""
		}
	}
	if !known || newest >= wants {
		return ""
	}
	return fmt.Sprintf("is a machine of type %s, the host knows those up to %s%d.%d",
		machine, maker, newest/1_000_000, newest/1_000%1_000)
}

// releaseOf returns the release that introduced a machine type: QEMU's own 7.2 for pc-q35-7.2, and 9.2.0 of "rhel" for
// pc-q35-rhel9.2.0.
func releaseOf(machine string) (maker string, version int, ok bool) {
	release := machine[strings.LastIndexByte(machine, '-')+1:]
	number := strings.TrimLeft(release, "abcdefghijklmnopqrstuvwxyz")
	if !strings.Contains(number, ".") {
		return "", 0, false
	}
	version, ok = parseVersion(number)
	return strings.TrimSuffix(release, number), version, ok
}
