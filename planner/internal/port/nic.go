package port

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Name returns the name of the i-th NIC of an instance: its label, or one derived from its position.
func Name(n spec.NIC, i int) string {
	if n.Name != "" {
		return n.Name
	}
	if i == 0 {
		return "nic0" // The common case needs no allocation.
	}
	return "nic" + strconv.Itoa(i)
}

// Pair returns the index of the recorded NIC that each nic block stands for; see spec.PairNICs.
func Pair(in *spec.Instance, have []state.NIC) (from []int, doubt int) {
	described := make([]spec.NIC, len(have))
	for i, n := range have {
		described[i] = spec.NIC{
			Name: n.Name, Network: n.Network, MAC: n.MAC, Model: n.Model, VLAN: n.VLAN, FixedIP: n.IP, Slot: n.Slot,
			FixedIPv6: n.IPv6, ExtraIPs: strings.Fields(n.Extra), AllowedAddresses: strings.Fields(n.Allowed),
			Allow: strings.Fields(n.Allow),
		}
		if n.Open {
			described[i].PortSecurity = spec.PortSecurityOff
		}
	}
	return spec.PairNICs(in.NICs, described)
}

// InRecordedOrder returns the NICs of a block in the order of the recorded ones. Blocks that stand for none of them
// fill the gaps. If the counts differ, the block's order is kept.
func InRecordedOrder(in *spec.Instance, have []state.NIC) []spec.NIC {
	if len(in.NICs) != len(have) || len(have) == 1 || areInOrder(in, have) {
		return in.NICs
	}
	from, _ := Pair(in, have)
	ordered, gap := make([]spec.NIC, len(have)), 0
	for i, n := range in.NICs {
		for ; from[i] < 0; gap++ {
			if !slices.Contains(from, gap) {
				from[i] = gap
			}
		}
		n.Name = Name(n, i)
		ordered[from[i]] = n
	}
	return ordered
}

// areInOrder is a quick test that each block stands for the recorded NIC at its position.
func areInOrder(in *spec.Instance, have []state.NIC) bool {
	for i, n := range in.NICs {
		if Name(n, i) != have[i].Name || n.Network != have[i].Network || !allows(n.MAC, have[i].MAC) ||
			!allows(n.FixedIP, have[i].IP) || !allows(n.FixedIPv6, have[i].IPv6) ||
			n.VLAN != have[i].VLAN || ExtraIPs(n) != have[i].Extra {
			return false
		}
	}
	return true
}

// allows reports whether a block's IP or MAC address is unset or equal to the NIC's current address.
func allows(written, has string) bool {
	return written == "" || strings.EqualFold(written, has) || spec.CanonicalIP(written) == spec.CanonicalIP(has)
}

// IsWired reports whether an instance has the NICs, networks and addresses of its block. Models and security don't
// count.
func IsWired(given *input.Given, in *spec.Instance, have *state.Instance) bool {
	return in.Ignores("nic") ||
		slices.EqualFunc(InRecordedOrder(in, have.NICs), have.NICs, func(n spec.NIC, nic state.NIC) bool {
			return n.Network == nic.Network && n.VLAN == nic.VLAN && allows(n.MAC, nic.MAC) &&
				allows(n.FixedIP, nic.IP) && allows(n.FixedIPv6, nic.IPv6) && ExtraIPs(n) == nic.Extra &&
				n.Disconnected == nic.Disconnected && isIPv6Current(given.Index.Networks[n.Network], nic.IPv6, have.Found == nil)
		})
}

// isIPv6Current reports whether a NIC has an address in its network's ipv6_cidr exactly if it should.
func isIPv6Current(network *spec.Network, ip string, assigned bool) bool {
	switch {
	case network == nil:
		return true
	case ip == "":
		return network.IPv6CIDR == "" || !assigned
	}
	return network.IPv6().Contains(ip)
}

// ExtraIPs returns the value of state.NIC.Extra for a block.
func ExtraIPs(n spec.NIC) string {
	all := make([]string, len(n.ExtraIPs))
	for i, ip := range n.ExtraIPs {
		all[i] = spec.CanonicalIP(ip)
	}
	return strings.Join(all, " ")
}

// RefuseUnfiltered adds an error and returns true if traffic must be filtered on a network that can't do that, or
// if the block asks for a filter that it can't have. have is nil for a new instance.
func RefuseUnfiltered(given *input.Given, out *draft.Draft, in *spec.Instance, have *state.Instance) bool {
	for _, n := range in.NICs {
		network := given.Index.Networks[n.Network]
		if network == nil {
			continue
		}
		if isGuestOn(in, n.Network) && network.Unfiltered() != "" {
			out.Fail(plan.Message{Code: plan.CodeUnsupported, Address: in.Address, Source: in.Source,
				Summary: fmt.Sprintf("%s can't use %s, which is another stack's: on %s nothing keeps a guest from "+
					"using others' addresses", in.Address, n.Network, network.Unfiltered()),
				Detail: []string{"Use a network of this stack, or a shared one on a Linux bridge."}})
			return true
		}
		if conflict := in.FilterConflict(n, network); conflict != "" {
			out.Fail(plan.Message{Code: plan.CodeUnsupported, Address: in.Address, Source: in.Source, Summary: conflict,
				Detail: []string{"Write port_security = false in that nic block, or use a network on a Linux bridge."}})
			return true
		}
		if refuseUnfilterable(given, out, in, have, n, network) || refuseTag(given, out, in, n, network) ||
			refuseAllow(given, out, in, n) {
			return true
		}
	}
	return RefuseLargeFilters(given, out, in)
}

// ApplySecurity copies the security groups and port security of a block into the instance b.
func ApplySecurity(given *input.Given, in *spec.Instance, b *state.Instance) {
	isFirst := b.Security == nil
	b.Security = &state.Security{Closed: len(in.SecurityGroups) > 0, Rules: given.SecurityRules(in)}
	if len(in.NICs) != len(b.NICs) {
		return
	}
	for i, n := range InRecordedOrder(in, b.NICs) {
		nic := b.NICs[i]
		nic.Open = nic.Open || isFirst
		if nic = withPortSecurity(given, in, nic, n); nic != b.NICs[i] {
			b.NICs = slices.Clone(b.NICs)
			b.NICs[i] = nic
		}
	}
}

// ReapplySecurity is ApplySecurity for an existing instance. One that predates security groups stays unfiltered until
// its block configures filtering.
func ReapplySecurity(given *input.Given, in *spec.Instance, b *state.Instance) {
	if (configuresSecurity(in) || b.Security != nil) && !in.Ignores("security_groups") {
		ApplySecurity(given, in, b)
	}
}

// IsSecurityCurrent is a quick test that ReapplySecurity would leave an instance as it is. It may return false for
// settings that differ only in spelling.
func IsSecurityCurrent(given *input.Given, in *spec.Instance, have *state.Instance) bool {
	s := have.Security
	if s == nil {
		return !configuresSecurity(in)
	}
	return !s.Unsure && s.Closed == (len(in.SecurityGroups) > 0) && slices.Equal(s.Rules, given.SecurityRules(in)) &&
		slices.EqualFunc(have.NICs, InRecordedOrder(in, have.NICs), func(nic state.NIC, n spec.NIC) bool {
			return withPortSecurity(given, in, nic, n) == nic
		})
}

// IsFiltered reports whether one of an instance's NICs has port security.
func IsFiltered(in *state.Instance) bool { return slices.ContainsFunc(in.NICs, in.Guards) }

// WantsFilters reports whether a block gives one of its NICs port security. have is nil for a new instance.
func WantsFilters(given *input.Given, in *spec.Instance, have *state.Instance) bool {
	if have != nil && (have.Security == nil && !configuresSecurity(in) || in.Ignores("security_groups")) {
		return IsFiltered(have) // ReapplySecurity leaves it as it is.
	}
	return slices.ContainsFunc(in.NICs, func(n spec.NIC) bool {
		return n.PortSecurity != spec.PortSecurityOff && canFilter(given, n.Network)
	})
}

func configuresSecurity(in *spec.Instance) bool {
	return len(in.SecurityGroups) > 0 || slices.ContainsFunc(in.NICs, spec.NIC.Guarded)
}

// withPortSecurity returns a NIC with the settings of its block. One that was Open gets a new filter, which is strict.
func withPortSecurity(given *input.Given, in *spec.Instance, nic state.NIC, n spec.NIC) state.NIC {
	// The block may name the tenant's own network while the NIC is still on a shared one.
	if isGuestOn(in, nic.Network) {
		n = spec.NIC{Allow: n.Allow}
	}
	nic.Strict = nic.Strict || (nic.Open || len(n.Allow) > 0)
	nic.Allow = strings.Join(n.Allow, " ")
	nic.Open, nic.Allowed = n.PortSecurity == spec.PortSecurityOff, strings.Join(n.AllowedAddresses, " ")
	// With security groups, an instance keeps its filter until RefuseUnfiltered is answered.
	nic.Open = nic.Open || len(in.SecurityGroups) == 0 && !canFilter(given, nic.Network)
	if nic.Open {
		nic.Strict, nic.Allow = false, ""
	}
	return confineNIC(given, in, nic)
}

// isGuestOn reports whether the instance is a tenant's, and the network another stack's.
func isGuestOn(in *spec.Instance, network spec.Address) bool {
	tenant := in.Address.Tenant()
	return tenant != "" && tenant != network.Tenant()
}

func canFilter(given *input.Given, network spec.Address) bool {
	n := given.Index.Networks[network]
	return n == nil || n.Unfiltered() == ""
}
