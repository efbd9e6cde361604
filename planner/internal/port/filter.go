package port

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Confine returns b with the filters that the owners of its networks require, whatever its block says or ignores.
// It returns b itself if nothing is lacking.
func Confine(given *input.Given, in *spec.Instance, b *state.Instance) *state.Instance {
	for i := range b.NICs {
		nic := b.NICs[i] // b may have been replaced.
		nic.Open = !b.Guards(nic)
		confined := confineNIC(given, in, nic)
		if confined == nic {
			continue
		}
		b = new(*b)
		b.NICs = slices.Clone(b.NICs)
		if b.Security == nil {
			b.Security = &state.Security{}
			for other := range b.NICs {
				b.NICs[other].Open = true
			}
		}
		b.NICs[i] = confined
	}
	return b
}

func confineNIC(given *input.Given, in *spec.Instance, nic state.NIC) state.NIC {
	if nic.Strict && !nic.Open && nic.Allow == "" {
		return nic // The common case needs no look at the network.
	}
	network := given.Index.Networks[nic.Network]
	if network == nil || network.Unfiltered() != "" {
		return nic
	}
	if nic.Open && isGuestOn(in, nic.Network) {
		nic.Open, nic.Allowed, nic.Strict = false, "", true
	}
	if !isTrustedOn(in, network) {
		nic.Allow = ""
	}
	nic.Strict = nic.Strict || network.StrictFilters && !nic.Open
	return nic
}

// IsLax reports whether a recorded NIC predates strict filters, or may send more than its network allows.
func IsLax(given *input.Given, in *state.Instance, nic state.NIC) bool {
	nic.Open = !in.Guards(nic)
	return !nic.Open && !nic.Strict || confineNIC(given, &spec.Instance{Address: in.Address}, nic) != nic
}

func isTrustedOn(in *spec.Instance, network *spec.Network) bool {
	return !isGuestOn(in, network.Address) || slices.Contains(network.TrustedStacks, in.Address.Tenant())
}

// findRecorded returns the instance of a block, even if it is shelved, or nil.
func findRecorded(given *input.Given, in *spec.Instance) *state.Instance {
	if s, ok := given.State.Shelved.Get(string(in.Address)); ok {
		return &s.Instance
	}
	have, _ := given.State.Instances.Get(string(in.Address))
	return have
}

// refuseAllow refuses a proposed allow that would have no effect.
func refuseAllow(given *input.Given, out *draft.Draft, in *spec.Instance, n spec.NIC) bool {
	if len(n.Allow) == 0 || given.Desired.Base == nil && findRecorded(given, in) != nil {
		return false
	}
	m := plan.Message{Code: plan.CodeFilter, Address: in.Address, Source: in.Source}
	switch {
	case !isTrustedOn(in, given.Index.Networks[n.Network]):
		m.Summary = fmt.Sprintf("%s can't have allow on %s, which is another stack's", in.Address, n.Network)
		m.Detail = []string{fmt.Sprintf("Remove allow, or have the network's owner add %q to its trusted_stacks.",
			in.Address.Tenant())}
	case len(in.SecurityGroups) > 0 && n.PortSecurity != spec.PortSecurityOff &&
		(slices.Contains(n.Allow, spec.AllowVLANTags) || slices.Contains(n.Allow, spec.AllowNonIP)):
		m.Summary = fmt.Sprintf("%s can't allow vlan_tags or non_ip: such frames would bypass its security groups",
			in.Address)
		m.Detail = []string{"Remove those from allow, or remove security_groups."}
	default:
		return false
	}
	out.Fail(m)
	return true
}

// refuseTag refuses a new VLAN tag on a Linux bridge until the network states that the hosts are set up for it. No host
// shows whether its uplink carries the VLAN. It warns of a tag that the guest has.
func refuseTag(given *input.Given, out *draft.Draft, in *spec.Instance, n spec.NIC, network *spec.Network) bool {
	tag := n.VLAN
	if network.Address.Tenant() == "" { // For a tenant's network, network_vlan_ranges is that statement.
		tag = cmp.Or(network.SegmentationID, tag)
	}
	if tag == 0 || network.Unfiltered() != "" || network.VLANFiltering {
		return false
	}
	m := plan.Message{Code: plan.CodeFilter, Address: in.Address, Source: in.Source,
		Summary: fmt.Sprintf("vlan %d of %s needs two settings on every host, and the VLAN on its uplink",
			tag, in.Address),
		Detail: []string{
			"Without the first, a Linux bridge ignores the tag. Without the second, security groups are bypassed.",
			fmt.Sprintf("  ip link set %s type bridge vlan_filtering 1", cmp.Or(network.Bridge, "BRIDGE")),
			"  sysctl net.bridge.bridge-nf-filter-vlan-tagged=1",
			fmt.Sprintf("Make both permanent, add the VLAN to the uplink, and write vlan_filtering = true in %s.",
				n.Network),
		}}
	isSame := func(has state.NIC) bool { return has.Network == n.Network && has.Tag() == tag }
	if have := findRecorded(given, in); have != nil && (in.Ignores("nic") || slices.ContainsFunc(have.NICs, isSame)) {
		out.Warn(m)
		return false
	}
	out.Fail(m)
	return true
}

// RefuseLargeFilters refuses filters beyond the limit, or warns if the guest has them already.
func RefuseLargeFilters(given *input.Given, out *draft.Draft, in *spec.Instance) bool {
	entries, _ := in.FilterEntries(given.Index.SecurityGroups)
	if entries <= spec.MaxFilterEntries {
		return false
	}
	m := plan.Message{Code: plan.CodeFilter, Address: in.Address, Source: in.Source,
		Summary: fmt.Sprintf("the filters of %s have %d entries, and the most is %d",
			in.Address, entries, spec.MaxFilterEntries),
		Detail: []string{"Each address and each rule counts on each NIC with port_security: use fewer of them."}}
	if have := findRecorded(given, in); have != nil && IsWired(given, in, have) && IsSecurityCurrent(given, in, have) {
		out.Warn(m)
		return false
	}
	out.Fail(m)
	return true
}
