package spec

import (
	"fmt"
	"net/netip"
)

// SameNet reports whether two blocks describe the same network: the same bridge, physical network or libvirt network,
// and the same subnet.
func (n *Network) SameNet(o *Network) bool {
	return n.Bridge == o.Bridge && n.PhysicalNetwork == o.PhysicalNetwork && n.LibvirtNetwork == o.LibvirtNetwork &&
		CanonicalIP(n.CIDR) == CanonicalIP(o.CIDR)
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
	first, last = p.Addr(), lastAddress(p)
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

func lastAddress(p netip.Prefix) netip.Addr {
	b := p.Addr().AsSlice()
	for i := p.Bits(); i < len(b)*8; i++ {
		b[i/8] |= 0x80 >> (i % 8)
	}
	a, _ := netip.AddrFromSlice(b)
	return a
}
