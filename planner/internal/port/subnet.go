package port

import (
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// subnet tracks the IP addresses of one network.
type subnet struct {
	pool     *state.AddressPool      // nil if the network assigns no addresses
	holders  map[string]spec.Address // the instance that has or will get each IP address
	users    []*state.Instance       // the instances with an address here that are recorded or being built
	skipped  string                  // one of the virtual addresses or subnets that the pool has passed over
	surveyed map[int]bool            // the VLANs that warnStrangers has looked at
	err      error
	network  *spec.Network
	six      *subnet // the subnet of the network's ipv6_cidr; nil in that one
}

func newSubnet(n *spec.Network, expected int) *subnet {
	a := &subnet{
		network: n, holders: make(map[string]spec.Address, expected), users: make([]*state.Instance, 0, expected),
		surveyed: map[int]bool{},
	}
	a.pool, a.err = state.NewAddressPool(n)
	return a
}

// of returns a or a.six, whichever assigns the addresses of ip's family.
func (a *subnet) of(ip string) *subnet {
	if a.six.pool != nil && strings.Contains(ip, ":") {
		return a.six
	}
	return a
}

// take marks an IP address as used. The first holder keeps it.
func (a *subnet) take(ip string, holder spec.Address) {
	if a == nil {
		return
	}
	if a = a.of(ip); a.pool == nil {
		return
	}
	free, err := a.pool.Take(ip)
	if err == nil && !free && a.holders[canonical(ip)] == "" && a.network.IsGateway(ip) {
		free = holder.Tenant() == a.network.Address.Tenant()
	}
	if free {
		a.holders[canonical(ip)] = holder
	}
}

// canonical is a quicker spec.CanonicalIP: a valid IPv4 address has only one spelling.
func canonical(ip string) string {
	if strings.Contains(ip, ":") {
		return spec.CanonicalIP(ip)
	}
	return ip
}

// isHeld reports whether the instance has the address already. An instance keeps its address even if new guests may
// not have it.
func (a *subnet) isHeld(u Use) bool {
	hasIP := func(n state.NIC) bool { return n.Network == a.network.Address && n.VLAN == u.VLAN && n.HasIP(u.IP) }
	return slices.ContainsFunc(a.users, func(user *state.Instance) bool {
		return user.Address == u.Holder && slices.ContainsFunc(user.NICs, hasIP)
	})
}

func (al *Allocator) subnetOf(n *spec.Network) *subnet {
	if a := al.subnets[n.Address]; a != nil {
		return a
	}
	if len(al.subnets) == 0 {
		al.loadSubnets()
	}
	return al.subnets[n.Address]
}

// loadSubnets marks the addresses that are in use: by the record, by open and new jobs, by every fixed address of the
// spec, whether or not its instance exists yet, by the ports of clients, and by the guests of a lost fleet.
func (al *Allocator) loadSubnets() {
	whole := al.given.State.Unabridged()
	wanted := whole.Wanted()
	al.rules = NewRules(whole, wanted.Spec, al.given.Observed)
	for i := range al.given.Spec.Networks {
		n := &al.given.Spec.Networks[i]
		a := newSubnet(n, whole.Instances.Len()/len(al.given.Spec.Networks))
		a.six, al.subnets[n.Address] = newSubnet(n.IPv6(), 0), a
	}
	for _, in := range whole.Instances.All() {
		al.takeAddressesOf(in)
	}
	for _, s := range whole.Shelved.All() {
		if a := s.Instance.Address; wanted.Index.Instances[a] != nil || !al.given.Owns(a) {
			al.takeAddressesOf(&s.Instance)
		}
	}
	for _, j := range al.draft.Jobs {
		if j.Op.Build != nil {
			al.takeAddressesOf(j.Op.Build)
			al.rules.note(al.rules.usesOf(nil, j.Op.Build)...)
		}
	}
	for i := range wanted.Spec.Instances {
		in := &wanted.Spec.Instances[i]
		for _, n := range in.NICs {
			for _, ip := range n.FixedIPs() {
				a := al.subnets[n.Network]
				if a != nil && al.rules.checkStack(Use{in.Address, a.network, n.VLAN, canonical(ip)}) == nil {
					a.take(ip, in.Address)
				}
			}
		}
	}
	for _, o := range al.given.State.Objects.All() { // Ports come last: an instance that has one holds its address.
		if ip := o.Attributes[state.PortIP]; ip != "" && o.Address.Kind() == state.PortKind {
			al.subnets[spec.Address(o.Attributes[state.PortNetwork])].take(ip, o.Address)
		}
	}
	al.reserveFormer()
}

func (al *Allocator) takeAddressesOf(in *state.Instance) {
	for _, n := range in.NICs {
		a := al.subnets[n.Network]
		if a == nil {
			continue
		}
		for ip := range n.IPs {
			a.take(ip, in.Address)
			a.of(ip).users = append(a.of(ip).users, in)
		}
	}
}
