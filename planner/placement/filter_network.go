package placement

import (
	"fmt"
	"slices"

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
		if r.Filtered && f.Hosts[i].NoFilters {
			return "port security needs libvirt's nwfilter driver, which is missing"
		}
		return ""
	}
	return Filter{
		Name: "network", Static: true,
		Passes: func(f *Fleet, r *Request, i int) bool { return missing(f, r, i) == "" },
		Why:    missing,
	}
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
	if bridge != "" && !h.UnlistedBridges && !slices.Contains(h.Bridges, bridge) {
		return fmt.Sprintf("%s needs the bridge %s, which is missing", n.Name, bridge)
	}
	return ""
}
