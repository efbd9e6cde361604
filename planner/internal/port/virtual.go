package port

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// virtualAddresses are the addresses and subnets that NICs and ports may send from, besides those assigned to them.
type virtualAddresses struct {
	networks map[netip.Prefix][]*spec.Network // where each is allowed
	lengths  []int                            // of all prefixes, the shortest first
}

// collectVirtualAddresses notes the allowed addresses of all NICs and ports, in the record and in a spec.
func (r *Rules) collectVirtualAddresses(st state.State, s *spec.Spec) {
	r.virtual.networks = map[netip.Prefix][]*spec.Network{}
	for _, in := range st.Instances.All() {
		for i := range in.NICs {
			r.noteVirtual(in.NICs[i].Network, strings.Fields(in.NICs[i].Allowed))
		}
	}
	for i := range s.Instances {
		for j := range s.Instances[i].NICs {
			r.noteVirtual(s.Instances[i].NICs[j].Network, s.Instances[i].NICs[j].AllowedAddresses)
		}
	}
	for _, o := range st.Objects.All() {
		if allowed := o.Attributes[state.PortAllowed]; allowed != "" && o.Address.Kind() == state.PortKind {
			r.noteVirtual(spec.Address(o.Attributes[state.PortNetwork]), strings.Fields(allowed))
		}
	}
}

func (r *Rules) noteVirtual(on spec.Address, allowed []string) {
	for _, text := range allowed {
		source, ok := spec.ParseSource(text)
		v, n := &r.virtual, r.networks[on]
		if !ok || n == nil || slices.Contains(v.networks[source], n) {
			continue
		}
		v.networks[source] = append(v.networks[source], n)
		if at, found := slices.BinarySearch(v.lengths, source.Bits()); !found {
			v.lengths = slices.Insert(v.lengths, at, source.Bits())
		}
	}
}

// Virtual returns the allowed address or subnet on the wire of u that has its address, if there is one. A subnet that
// covers the whole network doesn't count: that is a router's, which claims no address.
func (r *Rules) Virtual(u Use) (netip.Prefix, bool) {
	if len(r.virtual.lengths) == 0 {
		return netip.Prefix{}, false
	}
	a, _ := netip.ParseAddr(u.IP)
	whole, _ := netip.ParsePrefix(u.Network.SubnetOf(u.IP).CIDR)
	isOnWire := func(n *spec.Network) bool {
		return n.Address.Tenant() == u.Network.Address.Tenant() && r.wires.connect(n, u.Network)
	}
	for _, bits := range r.virtual.lengths {
		source, err := a.Prefix(bits)
		if err == nil && bits > whole.Bits() && slices.ContainsFunc(r.virtual.networks[source], isOnWire) {
			return source, true
		}
	}
	return netip.Prefix{}, false
}

// warnAssignedVirtual warns if a guest was assigned a virtual address before any block named that. A guest that asks
// for the address, or shares it, is meant to have it.
func warnAssignedVirtual(given *input.Given, out *draft.Draft, rules *Rules, u Use) {
	source, isVirtual := rules.Virtual(u)
	if !isVirtual {
		return
	}
	in := given.Index.Instances[u.Holder]
	if in == nil || slices.ContainsFunc(in.NICs, func(n spec.NIC) bool {
		return n.Network == u.Network.Address && covers(slices.Concat(n.FixedIPs(), n.AllowedAddresses), u.IP)
	}) {
		return
	}
	out.Warn(plan.Message{Code: plan.CodeAddressTaken, Address: u.Network.Address, Source: u.Network.Source,
		Summary: fmt.Sprintf("%s was assigned %s, which other guests may use through allowed_addresses (%s)",
			given.Describe(u.Holder), u.IP, source),
		Detail: []string{"Choose another virtual address, or give that guest another fixed_ip. " +
			"If they share it on purpose, write it as the guest's fixed_ip."}})
}

// covers reports whether ip is one of the addresses, or in one of the subnets.
func covers(sources []string, ip string) bool {
	a, _ := netip.ParseAddr(ip)
	return slices.ContainsFunc(sources, func(text string) bool {
		source, ok := spec.ParseSource(text)
		return ok && source.Contains(a)
	})
}
