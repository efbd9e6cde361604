package port

import (
	"net/netip"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// subnet tracks the IP addresses of one network.
type subnet struct {
	pool     *state.AddressPool      // nil if the network assigns no addresses
	holders  map[string]spec.Address // the instance that has or will get each IP address
	recorded map[string]spec.Address // the same for recorded instances and those being built
	err      error
}

// take marks an IP address as used. The first holder keeps it.
func (a *subnet) take(ip string, holder spec.Address) {
	ip = spec.CanonicalIP(ip)
	if a == nil || a.pool == nil {
		return
	}
	if free, err := a.pool.Take(ip); err == nil && free {
		a.holders[spec.CanonicalIP(ip)] = holder
	}
}

// reservedFor names the purpose of an IP address that no guest may have, or returns "". An instance that already has
// such an address keeps it.
func (a *subnet) reservedFor(in *spec.Instance, ip string, network *spec.Network) string {
	addr, err := netip.ParseAddr(ip)
	if err != nil || a.recorded[addr.String()] == in.Address {
		return ""
	}
	return network.Reserved(addr)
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

// loadSubnets marks the addresses that are in use: by the record, by instances being built, and by every fixed_ip of
// the spec, whether or not its instance exists yet.
func (al *Allocator) loadSubnets() {
	for i := range al.given.Spec.Networks {
		n := &al.given.Spec.Networks[i]
		a := &subnet{holders: map[string]spec.Address{}, recorded: map[string]spec.Address{}}
		a.pool, a.err = state.NewAddressPool(n)
		al.subnets[n.Address] = a
	}
	for _, in := range al.given.State.Instances.All() {
		al.takeAddressesOf(in)
	}
	for _, s := range al.given.State.Shelved.All() {
		if al.given.Index.Instances[s.Instance.Address] != nil {
			al.takeAddressesOf(&s.Instance)
		}
	}
	for _, j := range al.draft.Jobs {
		if j.Op.Build != nil {
			al.takeAddressesOf(j.Op.Build)
		}
	}
	for i := range al.given.Spec.Instances {
		in := &al.given.Spec.Instances[i]
		for _, n := range in.NICs {
			if n.FixedIP != "" {
				al.subnets[n.Network].take(n.FixedIP, in.Address)
			}
		}
	}
}

func (al *Allocator) takeAddressesOf(in *state.Instance) {
	for _, n := range in.NICs {
		if a := al.subnets[n.Network]; a != nil && n.IP != "" {
			a.take(n.IP, in.Address)
			a.recorded[spec.CanonicalIP(n.IP)] = in.Address
		}
	}
}
