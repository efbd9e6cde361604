package spec

import (
	"fmt"
	"net/netip"
)

// SameNet reports whether two blocks describe one network: what its NICs are plugged into, and its subnet.
func (n *Network) SameNet(o *Network) bool {
	return n.Bridge == o.Bridge && n.PhysicalNetwork == o.PhysicalNetwork && n.LibvirtNetwork == o.LibvirtNetwork &&
		CanonicalIP(n.CIDR) == CanonicalIP(o.CIDR)
}

// Assignable returns the first and the last address that a network with a cidr assigns: those of its allocation_pool
// that a guest can have, or all of them. When there is none, first is behind last.
func (n *Network) Assignable() (first, last netip.Addr, err error) {
	prefix, err := netip.ParsePrefix(n.CIDR)
	if err != nil {
		return first, last, fmt.Errorf("%s: cidr: %w", n.Address, err)
	}
	first, last = forGuests(prefix.Masked())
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

// forGuests returns the first and the last address of a subnet that a machine in it can have: all but the subnet's own
// address and, in IPv4, the broadcast address. In IPv6 the first one is the anycast address of the subnet's routers
// (RFC 4291, 2.6.1). Subnets of one or two addresses have neither (RFC 3021, RFC 6164).
func forGuests(p netip.Prefix) (first, last netip.Addr) {
	first, last = p.Addr(), lastAddress(p)
	if first.BitLen()-p.Bits() > 1 {
		first = first.Next()
		if first.Is4() {
			last = last.Prev()
		}
	}
	return first, last
}

// Reserved says whose an address of the network's cidr is that no guest can have, for the middle of a sentence. It
// returns "" for those that a guest can have, and for those outside of the cidr.
func (n *Network) Reserved(a netip.Addr) string {
	prefix, err := netip.ParsePrefix(n.CIDR)
	if err != nil || !prefix.Contains(a) {
		return ""
	}
	first, last := forGuests(prefix.Masked())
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
