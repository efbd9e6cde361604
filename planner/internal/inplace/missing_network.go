package inplace

import (
	"fmt"

	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/phrase"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// missingNetwork is a network that a host lacks although its guests use it.
type missingNetwork struct {
	host    *fleet.Host
	network *spec.Network
}

// affectedGuests are the guests that are left unchanged because of a missing network.
type affectedGuests struct {
	names        []string
	blocksChange bool // the spec or a command wants to change one of them
}

// firstMissingNetwork returns the first network of an instance that its host lacks, or nil.
func (u *Updater) firstMissingNetwork(inst *fleet.Instance) *spec.Network {
	for _, nic := range inst.Have.NICs {
		if n := u.given.Index.Networks[nic.Network]; n != nil && u.future.Hosts[inst.Host.Ordinal].Lacks(n) != "" {
			return n
		}
	}
	return nil
}

// NoteMissingNetwork reports whether an instance could not be started on its host because a network is missing there.
// The caller must then plan nothing that stops or starts the guest, but may move it.
func (u *Updater) NoteMissingNetwork(inst *fleet.Instance) bool {
	n := u.firstMissingNetwork(inst)
	if n == nil {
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
			guests := u.missingNetworks[missingNetwork{h, n}]
			if guests == nil {
				continue
			}
			m := plan.Message{Code: plan.CodeNetworkMissing, Address: n.Address, Source: n.Source,
				Summary: fmt.Sprintf("on %s %s", h.Name(), u.future.Hosts[h.Ordinal].Lacks(n)),
				Detail: []string{
					fmt.Sprintf("%s stay as they are: once stopped, they couldn't be started again.",
						phrase.List(guests.names, phrase.MaxNames)),
					"Make it there, or correct the network block.",
				}}
			if len(guests.names) == 1 {
				m.Detail[0] = guests.names[0] + " stays as it is: once stopped, it couldn't be started again."
			}
			if guests.blocksChange {
				u.draft.Fail(m)
			} else {
				u.draft.Warn(m)
			}
		}
	}
}
