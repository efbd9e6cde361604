package port

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// isTenantVLAN reports whether a network is a tenant's own VLAN, which has only that tenant's guests.
func isTenantVLAN(n *spec.Network) bool { return n.SegmentationID != 0 && n.Address.Tenant() != "" }

// isUnrestricted reports whether a subnet assigns from its whole cidr, on a wire that other machines may share.
func isUnrestricted(subnet *spec.Network) bool {
	return subnet.PoolFirst == "" && subnet.PoolLast == "" && !isTenantVLAN(subnet)
}

// isLikelyRouter reports whether an address is where routers usually are, in a block that doesn't say where its own is.
// That is the first address of a subnet and, in IPv4, the last. A link-local gateway has an address in the subnet too.
func isLikelyRouter(u Use) bool {
	subnet := u.Network.SubnetOf(u.IP)
	gateway, _ := netip.ParseAddr(subnet.Gateway)
	if !isUnrestricted(subnet) || gateway.IsValid() && !(gateway.Is6() && gateway.IsLinkLocalUnicast()) {
		return false
	}
	a, _ := netip.ParseAddr(u.IP)
	prefix, _ := netip.ParsePrefix(subnet.CIDR)
	first, last, _ := subnet.Assignable()
	hostBits := a.BitLen() - prefix.Bits() // The smallest subnets must keep an address for a guest.
	return a == first && hostBits > 1 || a == last && a.Is4() && hostBits > 2
}

// warnUsed warns if another domain is seen to use an address that a block names.
func (al *Allocator) warnUsed(in *spec.Instance, u Use) {
	other, have := al.rules.wires.findUser(u), findRecorded(al.given, in)
	if other == nil || have != nil && have.UUID == other.domain.UUID {
		return
	}
	who := fmt.Sprintf("domain %s on %s", other.domain.Name, other.host.Name)
	if al.given.IsTenant() {
		who = "another guest"
	}
	al.draft.Warn(plan.Message{Code: plan.CodeAddressTaken, Address: in.Address, Source: in.Source,
		Summary: fmt.Sprintf("%s gets %s, which %s is seen to use", in.Address, u.IP, who),
		Detail:  []string{"Write another address, unless that guest is about to give it up."}})
}

// warnStrangers warns that an address was assigned beside guests whose addresses are unknown. It looks at each subnet
// once, and warns once for each network.
func (al *Allocator) warnStrangers(a *subnet, u Use) {
	if a.surveyed[u.VLAN] || !isUnrestricted(a.network) {
		return
	}
	a.surveyed[u.VLAN] = true
	n := u.Network
	summary := fmt.Sprintf("%s assigns addresses that other guests on its wire may have already", n.Address)
	if slices.ContainsFunc(al.draft.Warnings, func(m plan.Message) bool { return m.Summary == summary }) {
		return
	}
	names := append(al.findUnaddressed(a, u), al.findForeign(n)...)
	if len(names) == 0 {
		return
	}
	fixed, pool := "fixed_ip", "allocation_pool"
	if a.six == nil {
		fixed, pool = "fixed_ipv6", "ipv6_allocation_pool"
	}
	advice := fmt.Sprintf("Give the network an %s that leaves them out.", pool)
	if !al.given.Owns(n.Address) {
		advice = fmt.Sprintf("Have the stack that owns the network give it an %s that leaves them out.", pool)
	}
	al.draft.Warn(plan.Message{Code: plan.CodeAddressTaken, Address: n.Address, Source: n.Source, Summary: summary,
		Detail: []string{
			fmt.Sprintf("%s gets %s, but novaplan doesn't know the addresses of %s.",
				u.Holder, u.IP, phrase.List(slices.Compact(names), phrase.MaxNames)),
			fmt.Sprintf("%s For a guest that has a block, you can write its address as %s instead.", advice, fixed),
		}})
}

// findUnaddressed names the instances on the wire of u that have no recorded address of its subnet's kind: the adopted
// ones, and those that are older than the cidr.
func (al *Allocator) findUnaddressed(a *subnet, u Use) (names []string) {
	note := func(in *state.Instance) {
		want := al.given.Index.Instances[in.Address]
		isUnknown := func(nic state.NIC) bool {
			on, ip := al.given.Index.Networks[nic.Network], nic.IP
			if a.six == nil {
				ip = nic.IPv6
			}
			return ip == "" && (a.six != nil || in.Found != nil) && on != nil && nic.VLAN == u.VLAN &&
				(on.CIDR == "" || on.SubnetOf(u.IP).Contains(u.IP)) && al.rules.wires.connect(on, u.Network) &&
				(want == nil || !writesAddress(want, nic, a))
		}
		if in.Address != u.Holder && al.draft.Terminations[in.Address] == nil &&
			slices.ContainsFunc(in.NICs, isUnknown) {
			names = append(names, al.given.Describe(in.Address))
		}
	}
	for _, in := range al.given.State.Instances.All() {
		note(in)
	}
	for _, j := range al.draft.Jobs {
		if j.Op.Action == state.Adopt && j.Op.Build != nil {
			note(j.Op.Build)
		}
	}
	return names
}

// writesAddress reports whether all of an instance's blocks on a NIC's network name an address of a subnet's kind.
func writesAddress(in *spec.Instance, nic state.NIC, a *subnet) bool {
	return !slices.ContainsFunc(in.NICs, func(n spec.NIC) bool {
		return n.Network == nic.Network && (a.six != nil && n.FixedIP == "" || a.six == nil && n.FixedIPv6 == "")
	})
}

// findForeign names the domains on a network's bridge that no instance stands for. Tenants don't learn their names.
func (al *Allocator) findForeign(n *spec.Network) (names []string) {
	known := map[string]bool{}
	for _, in := range al.given.State.Instances.All() {
		known[in.UUID] = true
	}
	for i := range al.given.Spec.Instances {
		if adopt := al.given.Spec.Instances[i].Adopt; adopt != nil {
			known[adopt.UUID] = true
		}
	}
	for i := range al.given.Spec.Hosts {
		h := &al.given.Spec.Hosts[i]
		seen := al.given.Observed.Hosts[h.Address]
		isOnWire := func(p observed.Plug) bool { return al.rules.wires.leadsTo(p, h, n) }
		for k := 0; seen != nil && k < len(seen.Domains); k++ {
			d := &seen.Domains[k]
			if known[d.UUID] || d.Cluster == al.given.ClusterID() || !slices.ContainsFunc(d.Plugs, isOnWire) {
				continue
			}
			if al.given.IsTenant() {
				return []string{"guests that it doesn't manage"}
			}
			names = append(names, fmt.Sprintf("domain %s on %s", d.Name, h.Name))
		}
	}
	return names
}
