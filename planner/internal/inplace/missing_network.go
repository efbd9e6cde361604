package inplace

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/port"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// missingNetwork is a network that a host lacks although its guests use it.
type missingNetwork struct {
	host    *fleet.Host
	network *spec.Network // nil if the host lacks network filters instead
}

// affectedGuests are the guests that are left unchanged because of a missing network.
type affectedGuests struct {
	names        []string
	blocksChange bool // the spec or a command wants to change one of them
}

// firstMissingNetwork returns the first network of an instance that its host lacks, or nil.
func (u *Updater) firstMissingNetwork(inst *fleet.Instance) *spec.Network {
	for _, nic := range inst.Have.NICs {
		n, i := u.given.Index.Networks[nic.Network], inst.Host.Ordinal
		if n == nil || n == u.hasNetwork[i] {
			continue
		}
		if u.future.Hosts[i].Lacks(n) == "" {
			u.hasNetwork[i] = n
		} else if !u.isLeaving(inst, n) {
			return n
		}
	}
	return nil
}

// isLeaving reports whether this plan is to take an instance off a network, which then needn't exist any more.
func (u *Updater) isLeaving(inst *fleet.Instance, n *spec.Network) bool {
	return u.given.AskFor(inst.Address()) == nil && !inst.Want.Ignores("nic") && inst.Want.Locked == "" &&
		!slices.ContainsFunc(inst.Want.NICs, func(nic spec.NIC) bool {
			wanted := u.given.Index.Networks[nic.Network]
			return wanted == nil || wanted == n || u.future.Hosts[inst.Host.Ordinal].Lacks(wanted) != ""
		})
}

// NoteMissingNetwork reports whether an instance could not be started on its host because a network or its filters
// are missing there. The caller must then plan nothing that stops or starts the guest, but may move it.
func (u *Updater) NoteMissingNetwork(inst *fleet.Instance) bool {
	n := u.firstMissingNetwork(inst)
	if n == nil && !u.lacksFilters(inst) {
		u.noteUnverifiedBridge(inst)
		return false
	}
	ask := u.given.AskFor(inst.Address())
	if ask != nil && ask.Action == plan.AskMigrate {
		return false
	}
	if u.missingNetworks == nil {
		u.missingNetworks = map[missingNetwork]*affectedGuests{}
	}
	at := missingNetwork{inst.Host, n}
	if u.missingNetworks[at] == nil {
		u.missingNetworks[at] = &affectedGuests{}
	}
	guests := u.missingNetworks[at]
	guests.names = append(guests.names, inst.Address().Short())
	guests.blocksChange = guests.blocksChange || ask != nil || inst.Domain == nil ||
		n == nil && !port.IsSecurityCurrent(u.given, inst.Want, inst.Have) ||
		inst.Domain.Power != fleet.PowerFor(inst.Want.State) ||
		inst.Have.Flavor != inst.Want.Flavor || inst.Have.Image != inst.Want.Image ||
		len(fleet.PlugDrift(inst.Domain, inst.Have, u.given.Index.Networks, inst.Host.Spec)) > 0
	return true
}

// ReportMissingNetworks reports the guests that NoteMissingNetwork found, once per host and network.
func (u *Updater) ReportMissingNetworks() {
	for _, h := range u.hosts.All {
		for i := range u.given.Spec.Networks {
			n := &u.given.Spec.Networks[i]
			if guests := u.missingNetworks[missingNetwork{h, n}]; guests != nil {
				u.reportAffected(guests, plan.Message{Address: n.Address, Source: n.Source,
					Summary: fmt.Sprintf("on %s %s", h.Name(), u.future.Hosts[h.Ordinal].Lacks(n)),
					Detail:  []string{adviseOnNetwork(h, n)}})
			}
		}
		if guests := u.missingNetworks[missingNetwork{host: h}]; guests != nil {
			u.reportAffected(guests, plan.Message{Address: h.Address(),
				Summary: fmt.Sprintf("on %s port security needs libvirt's nwfilter driver, which is missing", h.Name()),
				Detail: []string{
					"`novaplan doctor` shows how to install it. Or write port_security = false in the nic blocks.",
				}})
		}
		if names := u.unverifiedBridges[h]; names != nil {
			u.draft.Warn(plan.Message{Code: plan.CodeNetworkMissing, Address: h.Address(),
				Summary: fmt.Sprintf("%s can't list its bridges, so the new bridge of %s is unchecked",
					h.Name(), phrase.List(names, phrase.MaxNames)),
				Detail: []string{"Without its bridge a guest can't be started again. `novaplan doctor` looks for it."}})
		}
	}
}

// adviseOnNetwork says how a host gets a network that it lacks.
func adviseOnNetwork(h *fleet.Host, n *spec.Network) string {
	if lapse := h.Observed.LapseOfNetwork(n.LibvirtNetwork); lapse != nil && h.Spec != nil {
		return "To start it, now and with its host: " + lapse.Fix(h.Spec.URI)
	}
	return "Make it there, or correct the network block."
}

// reportAffected completes m with the guests that it concerns, and reports it.
func (u *Updater) reportAffected(guests *affectedGuests, m plan.Message) {
	effect := " stay as they are: once stopped, they couldn't be started again."
	if len(guests.names) == 1 {
		effect = " stays as it is: once stopped, it couldn't be started again."
	}
	m.Code = plan.CodeNetworkMissing
	m.Detail = append([]string{phrase.List(guests.names, phrase.MaxNames) + effect}, m.Detail...)
	if guests.blocksChange {
		u.draft.Fail(m)
	} else {
		u.draft.WarnUnreached(m)
	}
}

// lacksFilters reports whether an instance needs network filters that its host can't provide. An apply may take its
// filters away, but a one-off command acts on the guest as it is.
func (u *Updater) lacksFilters(inst *fleet.Instance) bool {
	return inst.Host.Gaps().NoFilters && (port.WantsFilters(u.given, inst.Want, inst.Have) ||
		port.IsFiltered(inst.Have) && u.given.AskFor(inst.Address()) != nil)
}

// noteUnverifiedBridge remembers a guest that is to be plugged in elsewhere on a host that can't list its bridges.
func (u *Updater) noteUnverifiedBridge(inst *fleet.Instance) {
	if !inst.Host.Gaps().UnlistedBridges || inst.Domain == nil ||
		len(fleet.PlugDrift(inst.Domain, inst.Have, u.given.Index.Networks, inst.Host.Spec)) == 0 {
		return
	}
	if u.unverifiedBridges == nil {
		u.unverifiedBridges = map[*fleet.Host][]string{}
	}
	u.unverifiedBridges[inst.Host] = append(u.unverifiedBridges[inst.Host], inst.Address().Short())
}
