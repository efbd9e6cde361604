package port

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Reliances returns what the NICs of a block rely on their host to enforce.
func Reliances(given *input.Given, in *spec.Instance) []observed.Reliance {
	return NewReliances(given, in, &state.Instance{})
}

// NewReliances is Reliances without the NICs that the guest has already, on that network and with that tag.
func NewReliances(given *input.Given, in *spec.Instance, have *state.Instance) (all []observed.Reliance) {
	for _, nic := range in.NICs {
		n := given.Index.Networks[nic.Network]
		if n == nil || n.Unfiltered() != "" || slices.ContainsFunc(have.NICs, func(has state.NIC) bool {
			return has.Network == nic.Network && has.Tag() == cmp.Or(n.SegmentationID, nic.VLAN)
		}) {
			continue
		}
		r := observed.Reliance{Network: n, Tag: placement.NeedsBridgeTags(nic.VLAN, n)}
		isFiltered := nic.PortSecurity != spec.PortSecurityOff || isGuestOn(in, nic.Network)
		r.Groups = isFiltered && len(in.SecurityGroups) > 0
		if r.Groups || r.Tag {
			all = append(all, r)
		}
	}
	return all
}

// WarnUnenforced reports each host that wouldn't enforce the security groups or VLANs of some guest, even if that guest
// is elsewhere: an evacuation may bring it there.
func WarnUnenforced(given *input.Given, hosts *fleet.Hosts, out *draft.Draft) {
	if given.IsTenant() || given.Options.Destroy || len(given.Options.Asks) > 0 {
		return
	}
	var all []observed.Reliance
	for _, h := range hosts.All {
		if !h.Reachable || h.Spec == nil {
			continue
		}
		seen := &h.Observed.Safeguards
		if len(seen.Bypasses) == 0 && seen.Unread == "" {
			continue
		}
		if all == nil {
			all = allReliances(given)
		}
		m := plan.Message{Code: plan.CodeUnenforced, Address: h.Address(), Source: h.Spec.Source}
		if seen.Unread != "" && len(all) > 0 {
			m.Summary = fmt.Sprintf("it is unknown whether %s enforces security groups and VLANs: %s",
				h.Name(), seen.Unread)
			m.Detail = []string{"`novaplan doctor` shows how to read its settings by hand."}
			out.Warn(m)
		}
		for _, b := range seen.Bypasses {
			if b.Defeats(all, h.Spec.BridgeMappings) {
				m.Summary, m.Detail = fmt.Sprintf("on %s %s", h.Name(), b), adviseOnBypass(given, h, b)
				out.WarnUnreached(m)
			}
		}
	}
}

// allReliances returns the distinct reliances of all blocks. The result is not nil.
func allReliances(given *input.Given) []observed.Reliance {
	all, known := []observed.Reliance{}, map[observed.Reliance]bool{}
	for i := range given.Spec.Instances {
		for _, r := range Reliances(given, &given.Spec.Instances[i]) {
			if !known[r] {
				all, known[r] = append(all, r), true
			}
		}
	}
	return all
}

func adviseOnBypass(given *input.Given, h *fleet.Host, b observed.Bypass) []string {
	var exposed []spec.Address
	for _, have := range given.InstancesOn(h.Address()) {
		in := given.Index.Instances[have.Address]
		if in != nil && b.Defeats(Reliances(given, in), h.Spec.BridgeMappings) {
			exposed = append(exposed, in.Address)
		}
	}
	effect := "It gets no new guest that relies on the setting."
	if len(exposed) > 0 {
		effect = "That exposes " + phrase.Addresses(exposed) + "."
	}
	return []string{effect, "Run this there, and at each of its boots: " + b.Fix()}
}
