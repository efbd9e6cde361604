package fleet

import (
	"slices"

	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Hosts is the list of all hosts. survey.Hosts completes it; later phases only read it.
type Hosts struct {
	All      []*Host        // in spec order, followed by removed hosts in order of address
	LeftOut  []plan.LeftOut // the hosts of the spec that were not observed or did not answer
	Unread   []string       // names of the hosts whose contents are unknown; see IsUnread
	Outdated bool           // one of the unread hosts may be ahead of the record

	byAddress  map[spec.Address]*Host
	byUUID     map[string]*Host // the hosts of the spec that answer; built on first use
	unobserved []*Host          // see UnobservedHosts; built on first use
}

// ListHosts joins the hosts of the spec, the record and the observations. None of them is marked reachable yet.
func ListHosts(given *input.Given) *Hosts {
	hs := &Hosts{byAddress: make(map[spec.Address]*Host, len(given.Spec.Hosts))}
	add := func(h *Host) {
		h.Ordinal, h.Observed = len(hs.All), given.Observed.Hosts[h.Address()]
		h.mode, h.Stage = given.State.ModeOf(h.Spec), given.State.FencingOf(h.Spec).Stage
		hs.All = append(hs.All, h)
		hs.byAddress[h.Address()] = h
	}
	for i := range given.Spec.Hosts {
		h := &Host{Spec: &given.Spec.Hosts[i], Zone: placement.DefaultZone}
		if z := given.Index.Zones[h.Spec.Zone]; z != nil {
			h.Zone = z.Name
		}
		add(h)
	}
	for address, recorded := range given.State.Hosts.All() {
		if h := hs.Get(spec.Address(address)); h != nil {
			h.Recorded = recorded
		} else {
			add(&Host{Recorded: recorded, Zone: placement.DefaultZone})
		}
	}
	return hs
}

// Get returns the host with an address, or nil.
func (hs *Hosts) Get(a spec.Address) *Host { return hs.byAddress[a] }

// Ordinal returns the position of a host in All, or -1.
func (hs *Hosts) Ordinal(a spec.Address) int {
	if h := hs.Get(a); h != nil {
		return h.Ordinal
	}
	return -1
}

// Lookup returns the host of the spec with that address or name, or nil.
func (hs *Hosts) Lookup(text spec.Address) *Host {
	for _, h := range hs.All {
		if h.Spec != nil && (h.Address() == text || h.Name() == string(text)) {
			return h
		}
	}
	return nil
}

// Names lists the hosts with these ordinals for a message.
func (hs *Hosts) Names(ordinals []int) string {
	names := make([]string, len(ordinals))
	for k, i := range ordinals {
		names[k] = hs.All[i].Name()
	}
	return phrase.List(names, 8)
}

// IsFenced reports whether a host is declared or proven to be off.
func (hs *Hosts) IsFenced(a spec.Address) bool {
	h := hs.Get(a)
	return h != nil && h.Mode() == spec.ModeFenced
}

// IsDraining reports whether the spec wants a host emptied.
func (hs *Hosts) IsDraining(a spec.Address) bool {
	h := hs.Get(a)
	return h != nil && h.Mode() == spec.ModeDrain
}

// SameMachine returns the host of the spec that has the UUID of a host that left the spec, or nil.
func (hs *Hosts) SameMachine(gone *Host) *Host {
	uuid := gone.Recorded.Inventory.UUID
	if uuid == "" {
		return nil
	}
	if hs.byUUID == nil {
		hs.byUUID = map[string]*Host{}
		for _, h := range slices.Backward(hs.All) { // The first of several blocks for one machine wins.
			if h.Spec != nil && h.Observed != nil && h.Observed.Reachable {
				hs.byUUID[h.Observed.Inventory.UUID] = h
			}
		}
	}
	return hs.byUUID[uuid]
}

// LeaveOut notes that the plan knows nothing of a host. Tenants don't learn why.
func (hs *Hosts) LeaveOut(given *input.Given, h *Host) {
	left := plan.LeftOut{Address: h.Address(), Name: h.Name()}
	if !given.IsTenant() && h.Observed != nil {
		left.Spoke, left.TimedOut = string(h.Observed.Spoke), h.Observed.TimedOut
		left.Serviced = len(given.InstancesOn(h.Address())) == 0 &&
			(h.Mode() == spec.ModeDrain || given.IsRolling(h.Address()))
	}
	hs.LeftOut = append(hs.LeftOut, left)
}

// HasAnySpoken reports whether one of the named hosts gave a sign of life.
func (hs *Hosts) HasAnySpoken(names []string) bool {
	return slices.ContainsFunc(hs.All, func(h *Host) bool {
		return h.Observed.HasSpoken() && slices.Contains(names, h.Name())
	})
}
