package status

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// ExplainAddresses says of each running guest without a known address why that is, and what would help. The guests must
// have been asked for their addresses.
func ExplainAddresses(s *wire.Status, desired *spec.Spec) {
	networks := map[string]*spec.Network{}
	for i := range desired.Networks {
		networks[string(desired.Networks[i].Address)] = &desired.Networks[i]
	}
	for i := range s.Instances {
		switch in := &s.Instances[i]; {
		case in.State != string(spec.Running):
		case len(in.AddressesOn(in.NICs)) > 0:
		case len(in.NICs) == 0:
			in.NoAddress = "no nic block connects it to a network"
		case networks[in.NICs[0].Network] != nil:
			in.NoAddress = whyNoAddress(in, networks[in.NICs[0].Network])
		}
	}
}

// isUntold reports whether neither a config drive nor DHCP tells a guest the addresses that were chosen for its NIC.
func (v *fleetView) isUntold(want *spec.Instance, have *state.Instance, nic state.NIC) bool {
	if want == nil || want.ConfigDrive.Type != spec.NoConfigDrive || have.Found != nil || nic.IP == "" && nic.IPv6 == "" {
		return false
	}
	n := v.desired.Index.Networks[nic.Network]
	return n != nil && n.DHCP == "" &&
		!slices.ContainsFunc(have.Disks, func(d state.Disk) bool { return d.Role == "config" }) &&
		!slices.ContainsFunc(want.NICs, func(b spec.NIC) bool {
			return b.Network == nic.Network && (nic.HasIP(b.FixedIP) || nic.HasIP(b.FixedIPv6))
		})
}

func whyNoAddress(in *wire.Instance, n *spec.Network) string {
	const agent = "run qemu-guest-agent in the guest"
	switch {
	case in.NICs[0].Untold:
		return "it has no config drive, so it doesn't know the address that is reserved for it; " +
			"write its own as fixed_ip, or " + agent
	case n.CIDR != "" && in.Adopted:
		return "it was adopted, and keeps an address of its own; write that as fixed_ip, or " + agent
	case n.CIDR != "":
		return fmt.Sprintf("it was on %s before that had a cidr; write its address as fixed_ip, or %s",
			n.Address, agent)
	case n.LibvirtNetwork != "":
		return fmt.Sprintf("it may still be booting, and has no lease from libvirt's network %s; "+
			"if it sets its own address, %s", n.LibvirtNetwork, agent)
	}
	return fmt.Sprintf("%s has no cidr, and novaplan can't ask your DHCP server; %s, or give the network a cidr "+
		"for new guests", n.Address, agent)
}
