package spec

import (
	"net/netip"
	"slices"
	"strings"
)

// ParseSource parses an element of NIC.AllowedAddresses: an address, which is a subnet of one, or a subnet without
// host bits.
func ParseSource(text string) (source netip.Prefix, ok bool) {
	if !strings.Contains(text, "/") {
		a, err := netip.ParseAddr(text)
		return netip.PrefixFrom(a, a.BitLen()), err == nil
	}
	source, err := netip.ParsePrefix(text)
	return source, err == nil && source == source.Masked() && !source.Addr().Is4In6()
}

// AllowsSubnet reports whether one of the NIC's allowed addresses is written as a subnet.
func (n NIC) AllowsSubnet() bool {
	return slices.ContainsFunc(n.AllowedAddresses, func(text string) bool { return strings.Contains(text, "/") })
}

// IsGateway reports whether ip is the network's gateway of either IP version.
func (n *Network) IsGateway(ip string) bool {
	return sameIP(ip, n.Gateway) || sameIP(ip, n.IPv6Gateway)
}

// ReservedFrom is Reserved for the guests of one stack. The network's own stack may run its gateway.
func (n *Network) ReservedFrom(tenant string, a netip.Addr) string {
	if tenant == n.Address.Tenant() && sameIP(n.Gateway, a.String()) {
		return ""
	}
	return n.Reserved(a)
}
