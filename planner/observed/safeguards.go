package observed

import (
	"cmp"
	"slices"

	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/spec"
)

// Safeguards holds what a host lacks of the protections that libvirt neither sets up nor checks. Only those are read
// that a spec relies on. The zero value says that nothing is lacking.
type Safeguards struct {
	Bypasses []Bypass
	// Unread says why the settings of the bridges can't be read, if so.
	Unread string
	// Folders holds the passed folders whose mounts lack an option.
	Folders map[string]LaxFolder
	// Devices holds the devices that the host has, but can't give to a guest as their blocks ask.
	Devices map[spec.Device]UnfitDevice
	// OpenPools has the paths of the shares whose disks may be open to every user of the host.
	OpenPools []string
}

// UnfitDevice says in a clause why a host can't give a guest a device, and in a sentence what to do.
type UnfitDevice struct{ Why, Cure string }

// LaxFolder is a folder of a host in which a guest can make files that give root's rights to whoever uses them there.
type LaxFolder struct {
	Mount  string // the mount that has the folder, or one below the folder
	Lacks  string // "nosuid" or "nodev"
	Unread string // why the mounts are unknown; the other fields are "" then
}

// The settings of a kernel without which traffic bypasses security groups or VLANs.
const (
	CallIPTables  = "bridge-nf-call-iptables"
	CallIP6Tables = "bridge-nf-call-ip6tables"
	FilterTagged  = "bridge-nf-filter-vlan-tagged"
	VLANFiltering = "vlan_filtering"
)

// Bypass is a setting of a host's kernel that is off.
type Bypass struct {
	Setting string
	Bridge  string   // whose VLANFiltering it is
	Except  []string // the bridges that make up for it by a setting of their own
}

// Reliance is what a NIC relies on its host to enforce.
type Reliance struct {
	Network *spec.Network
	Groups  bool // security groups filter its traffic
	Tag     bool // it has a VLAN tag on a Linux bridge
}

// Defeats reports whether one of the NICs would be unprotected on a host with these bridge_mappings.
func (b Bypass) Defeats(nics []Reliance, mappings map[string]string) bool {
	return slices.ContainsFunc(nics, func(n Reliance) bool {
		bridge := cmp.Or(n.Network.Bridge, mappings[n.Network.PhysicalNetwork])
		switch b.Setting {
		case VLANFiltering:
			return n.Tag && bridge == b.Bridge
		case FilterTagged:
			return n.Tag && n.Groups
		}
		return n.Groups && !slices.Contains(b.Except, bridge)
	})
}

// String describes the setting and its consequence as a clause.
func (b Bypass) String() string {
	if b.Setting == VLANFiltering {
		return "VLANs aren't kept apart, because vlan_filtering of " + b.Bridge + " is off"
	}
	traffic := map[string]string{CallIPTables: "IPv4", CallIP6Tables: "IPv6", FilterTagged: "tagged"}[b.Setting]
	return traffic + " traffic bypasses security groups, because " + b.Setting + " is off"
}

// Fix returns the command that turns the setting on until the host's next boot.
func (b Bypass) Fix() string {
	if b.Setting == VLANFiltering {
		return "ip link set " + advise.Quote(b.Bridge) + " type bridge vlan_filtering 1"
	}
	return "modprobe br_netfilter && sysctl net.bridge." + b.Setting + "=1"
}
