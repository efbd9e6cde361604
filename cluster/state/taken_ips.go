package state

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// TakenIPs returns the addresses on a network that instances have or want, and those of ports other than that of mac.
func (st State) TakenIPs(network spec.Address, mac string) map[string]bool {
	taken := map[string]bool{}
	note := func(on spec.Address, ip string) {
		if on == network {
			taken[spec.CanonicalIP(ip)] = true
		}
	}
	noteAll := func(nics []NIC) {
		for _, n := range nics {
			for ip := range n.IPs {
				note(n.Network, ip)
			}
		}
	}
	for _, in := range st.Instances.All() {
		noteAll(in.NICs)
	}
	for _, s := range st.Shelved.All() {
		noteAll(s.Instance.NICs)
	}
	for op := range st.Open() {
		if op.Action == Rewire {
			noteAll(op.Build.NICs)
		}
	}
	for i := range st.Whole().Instances {
		for _, n := range st.Whole().Instances[i].NICs {
			for _, ip := range n.FixedIPs() {
				note(n.Network, ip)
			}
		}
	}
	for _, o := range st.Objects.All() {
		if o.Address.Kind() == PortKind && o.Attributes[PortMAC] != mac {
			note(spec.Address(o.Attributes[PortNetwork]), o.Attributes[PortIP])
		}
	}
	return taken
}

// dropLostIPs removes a NIC's fixed addresses that have left its network, or that somebody else has by now. The
// undelete assigns others, and every later plan would fail to give it the old ones.
func (st State) dropLostIPs(n *spec.NIC) {
	network := cmp.Or(st.Desired.Index.Networks[n.Network], &spec.Network{})
	taken, subnets := st.TakenIPs(n.Network, n.MAC), []string{network.CIDR, network.IPv6CIDR}
	isLost := func(text string) bool {
		ip, err := netip.ParseAddr(text)
		if err != nil {
			return false
		}
		return taken[ip.String()] || !slices.ContainsFunc(subnets, func(cidr string) bool {
			subnet, err := netip.ParsePrefix(cidr)
			return err == nil && subnet.Contains(ip)
		})
	}
	for _, ip := range []*string{&n.FixedIP, &n.FixedIPv6} {
		if isLost(*ip) {
			*ip = ""
		}
	}
	n.ExtraIPs = slices.DeleteFunc(slices.Clone(n.ExtraIPs), isLost)
}
