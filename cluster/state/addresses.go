package state

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// ErrNoAddress says that a network's allocation pool has no free address left.
var ErrNoAddress = errors.New("no free address left")

// A port is an Object without a block, with which a client reserves an IP address for a later instance.
const (
	PortKind    = "port"
	PortNetwork = "network" // the attribute with the address of the network's block
	PortIP      = "ip"      // the attribute with the IP address
	PortMAC     = "mac"     // the attribute with the MAC address
	PortAllowed = "allowed" // the attribute with its allowed addresses and subnets, separated by spaces
)

// AddressPool assigns the addresses of one network, lowest first. It lives for one computation and is not part of the
// record.
type AddressPool struct {
	prefix      netip.Prefix
	first, last netip.Addr
	used        map[netip.Addr]bool
	servers     []netip.Addr // name servers and the routers of static routes, which only Take assigns
	next        netip.Addr   // nothing below it is free
}

// NewAddressPool returns the pool of n with the addresses in taken marked as used; invalid ones are ignored. Without an
// allocation_pool, the pool is the whole cidr except the network, broadcast and gateway addresses. The result is nil if
// n has no cidr, because no addresses are assigned in such a network.
func NewAddressPool(n *spec.Network, taken ...string) (*AddressPool, error) {
	if n.CIDR == "" {
		return nil, nil
	}
	prefix, err := netip.ParsePrefix(n.CIDR)
	if err != nil {
		return nil, fmt.Errorf("%s: cidr: %w", n.Address, err)
	}
	p := &AddressPool{prefix: prefix.Masked(), used: make(map[netip.Addr]bool, len(taken)+1)}
	p.first, p.last, err = n.Assignable()
	if err != nil {
		return nil, err
	}
	if gateway, err := netip.ParseAddr(n.Gateway); err == nil {
		p.used[gateway] = true
	}
	for _, server := range n.DNS {
		if a, err := netip.ParseAddr(server); err == nil {
			p.servers = append(p.servers, a)
		}
	}
	for _, r := range n.Routes {
		if a, err := netip.ParseAddr(r.Via); err == nil {
			p.servers = append(p.servers, a)
		}
	}
	for _, t := range taken {
		if a, err := netip.ParseAddr(t); err == nil {
			p.used[a] = true
		}
	}
	p.next = p.first
	return p, nil
}

// Next assigns the lowest free address of the allocation pool, or returns ErrNoAddress. A run of
// calls costs one pass over the pool. It passes over the network's name servers and routers.
func (p *AddressPool) Next() (string, error) {
	for a := p.next; a.IsValid() && a.Compare(p.last) <= 0; a = a.Next() {
		if !p.used[a] && !slices.Contains(p.servers, a) {
			p.used[a] = true
			p.next = a.Next()
			return a.String(), nil
		}
	}
	p.next = p.last.Next()
	return "", fmt.Errorf("%w between %s and %s", ErrNoAddress, p.first, p.last)
}

// Skip makes Next pass over the rest of a subnet, from which it has just returned an address.
func (p *AddressPool) Skip(subnet netip.Prefix) { p.next = spec.LastAddress(subnet).Next() }

// Take assigns ip, which may be outside the allocation pool but not outside the network. It reports whether the address
// was free.
func (p *AddressPool) Take(ip string) (bool, error) {
	a, err := netip.ParseAddr(ip)
	if err != nil {
		return false, err
	}
	if !p.prefix.Contains(a) {
		return false, fmt.Errorf("%s is not in %s", ip, p.prefix)
	}
	if p.used[a] {
		return false, nil
	}
	p.used[a] = true
	return true, nil
}
