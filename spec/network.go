package spec

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// StaticRoute is a route that the guests of a network get.
type StaticRoute struct {
	To     string `json:"to"`  // subnet
	Via    string `json:"via"` // router
	Metric int    `json:"metric,omitempty"`
}

// MacvtapModes lists libvirt's modes of a macvtap, the default first.
var MacvtapModes = []string{"bridge", "vepa", "private", MacvtapPassthrough}

// MacvtapPassthrough is the mode that gives the whole device to one guest.
const MacvtapPassthrough = "passthrough"

// Mode returns the mode of a macvtap network, and "" for any other.
func (n *Network) Mode() string {
	if n.Macvtap == "" {
		return ""
	}
	return cmp.Or(n.MacvtapMode, MacvtapModes[0])
}

// Unfiltered names the technique that keeps libvirt from filtering the network's traffic, or returns "".
func (n *Network) Unfiltered() string {
	switch {
	case n.OpenVSwitch:
		return "Open vSwitch"
	case n.Macvtap != "":
		return "macvtap"
	}
	return ""
}

// IPv6 returns the network with its ipv6_ attributes in the place of cidr, gateway and allocation_pool.
func (n *Network) IPv6() *Network {
	six := *n
	six.CIDR, six.Gateway, six.PoolFirst, six.PoolLast = n.IPv6CIDR, n.IPv6Gateway, n.IPv6PoolFirst, n.IPv6PoolLast
	return &six
}

// SubnetOf returns n or n.IPv6(), whichever assigns the addresses of ip's family.
func (n *Network) SubnetOf(ip string) *Network {
	if a, err := netip.ParseAddr(ip); err == nil && a.Is6() && n.IPv6CIDR != "" {
		return n.IPv6()
	}
	return n
}

// Contains reports whether ip is in the network's cidr.
func (n *Network) Contains(ip string) bool {
	prefix, _ := netip.ParsePrefix(n.CIDR) // An invalid prefix contains nothing, and none an invalid address.
	a, _ := netip.ParseAddr(ip)
	return prefix.Contains(a)
}

// RoutesVia reports whether ip is the router of one of the network's static routes.
func (n *Network) RoutesVia(ip string) bool {
	return slices.ContainsFunc(n.Routes, func(r StaticRoute) bool { return sameIP(ip, r.Via) })
}

// Routers returns the gateways, and the routers of static routes.
func (n *Network) Routers() []string {
	all := []string{n.Gateway, n.IPv6Gateway}
	for _, r := range n.Routes {
		all = append(all, r.Via)
	}
	return slices.DeleteFunc(all, func(ip string) bool { return ip == "" })
}

// NeedsOnLink reports whether a guest in a subnet reaches a router only if it is told that the router is on its link.
func NeedsOnLink(subnet netip.Prefix, router netip.Addr) bool {
	return subnet.IsValid() && !subnet.Contains(router) && (router.Is4() || !router.IsLinkLocalUnicast())
}

// HasRouterOutside reports whether NeedsOnLink holds for one of the network's routers.
func (n *Network) HasRouterOutside() bool {
	return slices.ContainsFunc(n.Routers(), func(ip string) bool {
		subnet, _ := netip.ParsePrefix(n.SubnetOf(ip).CIDR)
		router, err := netip.ParseAddr(ip)
		return err == nil && NeedsOnLink(subnet, router)
	})
}

// NeedsGuestMulticast reports whether hosts must follow the multicast groups that guests join. A macvtap passes no
// others, and IPv6 finds neighbours through them.
func (n *Network) NeedsGuestMulticast() bool {
	return n.Macvtap != "" && (n.IPv6CIDR != "" || strings.Contains(n.CIDR, ":"))
}

// SameNet reports whether two blocks describe the same network: the same bridge, physical network, libvirt network or
// device, and the same VLAN and subnets.
func (n *Network) SameNet(o *Network) bool {
	return n.Bridge == o.Bridge && n.PhysicalNetwork == o.PhysicalNetwork && n.LibvirtNetwork == o.LibvirtNetwork &&
		n.Macvtap == o.Macvtap && CanonicalIP(n.CIDR) == CanonicalIP(o.CIDR) &&
		CanonicalIP(n.IPv6CIDR) == CanonicalIP(o.IPv6CIDR) && n.SegmentationID == o.SegmentationID
}

// Assignable returns the range of addresses that a network with a cidr assigns: the usable addresses of its
// allocation_pool, or of the whole subnet if it has no pool. If the range is empty, first is greater than last.
func (n *Network) Assignable() (first, last netip.Addr, err error) {
	prefix, err := netip.ParsePrefix(n.CIDR)
	if err != nil {
		return first, last, fmt.Errorf("%s: cidr: %w", n.Address, err)
	}
	first, last = usableRange(prefix.Masked())
	if n.PoolFirst != "" {
		from, err := netip.ParseAddr(n.PoolFirst)
		if err != nil {
			return first, last, fmt.Errorf("%s: allocation_pool: %w", n.Address, err)
		}
		if first.Less(from) {
			first = from
		}
	}
	if n.PoolLast != "" {
		to, err := netip.ParseAddr(n.PoolLast)
		if err != nil {
			return first, last, fmt.Errorf("%s: allocation_pool: %w", n.Address, err)
		}
		if to.Less(last) {
			last = to
		}
	}
	return first, last, nil
}

// usableRange returns the first and last usable address of a subnet. It excludes the subnet's own address, which in
// IPv6 is the routers' anycast address (RFC 4291, 2.6.1), and the IPv4 broadcast address. Subnets of one or two
// addresses reserve neither (RFC 3021, RFC 6164).
func usableRange(p netip.Prefix) (first, last netip.Addr) {
	first, last = p.Addr(), LastAddress(p)
	if first.BitLen()-p.Bits() > 1 {
		first = first.Next()
		if first.Is4() {
			last = last.Prev()
		}
	}
	return first, last
}

// Reserved describes an address that guests can't use, in a phrase such as "the gateway's address". It returns "" for
// usable addresses and for addresses outside the network's cidr.
func (n *Network) Reserved(a netip.Addr) string {
	prefix, err := netip.ParsePrefix(n.CIDR)
	if err != nil || !prefix.Contains(a) {
		return ""
	}
	first, last := usableRange(prefix.Masked())
	gateway, _ := netip.ParseAddr(n.Gateway)
	switch {
	case a == gateway:
		return "the gateway's address"
	case a.Less(first) && a.Is6():
		return "the address of all routers of " + n.CIDR
	case a.Less(first):
		return "the address of " + n.CIDR + " itself"
	case last.Less(a):
		return "the broadcast address of " + n.CIDR
	}
	return ""
}

// LastAddress returns the highest address of a subnet.
func LastAddress(p netip.Prefix) netip.Addr {
	b := p.Addr().AsSlice()
	for i := p.Bits(); i < len(b)*8; i++ {
		b[i/8] |= 0x80 >> (i % 8)
	}
	a, _ := netip.AddrFromSlice(b)
	return a
}
