// Package compat decides which virtual hardware a host supports, and which machine type lets a new guest move among
// hosts that differ. It is pure. Begin at [Destinations].
package compat

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// DefaultZone is the zone of a host that is in none, as in Nova.
const DefaultZone = "nova"

// Host holds the facts that determine which guests a host can run. Hosts with equal values are interchangeable.
type Host struct {
	Arch          string
	KVM           bool   // its new guests use KVM
	Vendor, CPU   string // of its processor; both are empty without KVM
	Machine       string // its default machine type
	MachineTypes  MachineTypes
	Libvirt, QEMU int // versions, see ParseVersion; 0 if unknown
}

// Describe returns the facts about a host. block may be nil.
func Describe(inv *state.Inventory, block *spec.Host) Host {
	h := Host{
		Arch: inv.Arch, Machine: inv.Machine,
		MachineTypes: MachineTypes(Capability(inv, block, CapabilityMachineTypes)),
		KVM:          slices.Contains(inv.VirtTypes, "kvm") && (block == nil || block.VirtType != "qemu"),
	}
	if h.KVM {
		h.Vendor, h.CPU = inv.Capabilities["cpu_vendor"], inv.CPU
	}
	h.Libvirt, _ = ParseVersion(inv.Capabilities["libvirt_version"])
	h.QEMU, _ = ParseVersion(inv.Capabilities["hypervisor_version"])
	return h
}

// Capability returns a capability as the host's block sets it, or else as the host reports it. block may be nil.
func Capability(inv *state.Inventory, block *spec.Host, name string) string {
	if block != nil {
		if value, set := block.Capabilities[name]; set {
			return value
		}
	}
	return inv.Capabilities[name]
}

// Group is a set of interchangeable hosts.
type Group struct {
	Host
	Members []spec.Address // in spec order
}

// Groups returns the hosts in a zone, or all hosts if zone is "", grouped in spec order. inventory returns nil for a
// host that was never read. A host's mode plays no part, because a host that is drained now will return.
func Groups(s *spec.Spec, zone spec.Address, inventory func(spec.Address) *state.Inventory) []Group {
	names := map[spec.Address]string{}
	for _, z := range s.Zones {
		names[z.Address] = z.Name
	}
	var groups []Group
	position := map[Host]int{}
	for i := range s.Hosts {
		block := &s.Hosts[i]
		if zone != "" && cmp.Or(names[block.Zone], DefaultZone) != names[zone] {
			continue
		}
		inv := inventory(block.Address)
		if inv == nil || len(inv.VirtTypes) == 0 {
			continue
		}
		h := Describe(inv, block)
		at, known := position[h]
		if !known {
			at, position[h] = len(groups), len(groups)
			groups = append(groups, Group{Host: h})
		}
		groups[at].Members = append(groups[at].Members, block.Address)
	}
	return groups
}

// Destinations returns the groups that could run a guest created on origin, given a suitable machine type and CPU. A
// guest with KVM needs KVM and a processor of the same vendor, while every host of its architecture can emulate.
func Destinations(origin Host, groups []Group) []Group {
	return slices.DeleteFunc(slices.Clone(groups), func(g Group) bool {
		return g.Arch != origin.Arch || origin.KVM && (!g.KVM || g.Vendor != origin.Vendor)
	})
}

// ParseVersion returns major*1e6 + minor*1e3 + micro of "7.2.0", "7.2", "7", or of that number itself.
func ParseVersion(s string) (int, bool) {
	if s == "" {
		return 0, false
	}
	version := 0
	for i, scale := range []int{1_000_000, 1_000, 1} {
		part, rest, more := strings.Cut(s, ".")
		n, err := strconv.Atoi(part)
		if err != nil || n < 0 {
			return 0, false
		}
		if i == 0 && !more && n >= 1_000_000 {
			return n, true
		}
		version += n * scale
		if s = rest; !more {
			break
		}
	}
	return version, true
}
