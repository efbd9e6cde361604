package placement

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/planner/compat"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/spec"
)

// network passes hosts on which every NIC can be plugged in and, if it has port security, filtered.
func network() Filter {
	missing := func(f *Fleet, r *Request, i int) string {
		for _, n := range r.Networks {
			if reason := f.Hosts[i].Lacks(n); reason != "" {
				return reason
			}
		}
		if r.Tagged && !f.Hosts[i].TagsOnBridges() {
			return NoTagsOnBridges
		}
		if r.Filtered && f.Hosts[i].NoFilters {
			return "port security needs libvirt's nwfilter driver, which is missing"
		}
		return f.Hosts[i].WouldIgnore(r.Reliances)
	}
	return Filter{
		Name: "network", Static: true,
		Passes: func(f *Fleet, r *Request, i int) bool { return missing(f, r, i) == "" },
		Why:    missing,
	}
}

// WouldIgnore describes a security group or VLAN that the host wouldn't enforce, or returns "".
func (h *Host) WouldIgnore(reliances []observed.Reliance) string {
	for _, b := range h.Bypasses {
		if b.Defeats(reliances, h.Mappings) {
			return fmt.Sprintf("%s; to mend the host: %s", b, b.Fix())
		}
	}
	return ""
}

// Lacks describes why NICs cannot be plugged into a network on the host, or returns "" if they can.
func (h *Host) Lacks(n *spec.Network) string {
	bridge := n.Bridge
	switch {
	case n.LibvirtNetwork != "" && h.NoNetworks:
		return n.Name + " needs libvirt's network driver, which is missing"
	case n.LibvirtNetwork != "":
		if !slices.Contains(h.Networks, n.LibvirtNetwork) {
			return fmt.Sprintf("%s needs the libvirt network %s, which is not active", n.Name, n.LibvirtNetwork)
		}
		return ""
	case n.PhysicalNetwork != "":
		mapped, ok := h.Mappings[n.PhysicalNetwork]
		if !ok {
			return fmt.Sprintf("%s needs the physical network %s, which has no bridge_mappings",
				n.Name, n.PhysicalNetwork)
		}
		bridge = mapped
	}
	if n.Unfiltered() != "" {
		if device := cmp.Or(n.Macvtap, bridge); h.Devices != nil && !slices.Contains(h.Devices, device) {
			return fmt.Sprintf("%s needs the device %s, which is missing", n.Name, device)
		}
		return ""
	}
	if bridge != "" && !h.UnlistedBridges && !slices.Contains(h.Bridges, bridge) {
		return fmt.Sprintf("%s needs the bridge %s, which is missing", n.Name, bridge)
	}
	return ""
}

// NoTagsOnBridges is why a host without TagsOnBridges takes no NIC that NeedsBridgeTags, and what can be done.
const NoTagsOnBridges = "vlan on a Linux bridge needs libvirt 11; use Open vSwitch, or a bridge for each VLAN"

// NeedsBridgeTags reports whether a NIC has a VLAN tag on a Linux bridge.
func NeedsBridgeTags(vlan int, n *spec.Network) bool {
	return cmp.Or(vlan, n.SegmentationID) != 0 && n.Unfiltered() == "" && n.LibvirtNetwork == ""
}

// TagsOnBridges reports whether the host's libvirt sets VLAN tags on the ports of Linux bridges.
func (h *Host) TagsOnBridges() bool {
	version, _ := compat.ParseVersion(h.Capabilities["libvirt_version"])
	return version >= 11_000_000
}
