package planner

import (
	"cmp"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Excerpt narrows a record and its observation to what matters for some guests and hosts; see state.State.Excerpt.
// Every host stays, without the domains of the guests that were left out. It returns false for a proposal, and where
// any domain may matter: while the record may lack guests, and once guests were asked which addresses they use.
func Excerpt(st state.State, obs *observed.Fleet, about []spec.Address) (state.State, *observed.Fleet, bool) {
	if len(about) == 0 || obs == nil || st.Desired == nil || st.Desired.Base != nil || len(obs.Sightings) > 0 ||
		mayLackGuests(st) {
		return st, obs, false
	}
	about, near := slices.Clone(about), map[spec.Address]bool{}
	for host, h := range obs.Hosts {
		if !h.Reachable { // Plans say what they leave out there.
			about = append(about, host)
		}
	}
	for _, host := range st.HostsAmong(about) {
		near[host] = true
		for _, d := range cmp.Or(obs.Hosts[host], &observed.Host{}).Domains {
			if in, ok := st.Instances.Get(string(d.Address)); ok && in.Host != host {
				about = append(about, in.Address) // It has left a definition there, or was moved by hand.
			}
		}
	}
	part := st.Excerpt(about)
	uuids := make(map[string]bool, part.Instances.Len())
	for _, in := range part.Instances.All() {
		uuids[in.UUID] = true
	}
	// A domain may be stamped as a guest that is to be created, if the record is older than the hosts.
	unbuilt := slices.DeleteFunc(about, func(a spec.Address) bool { return a.Kind() != "instance" || st.Exists(a) })
	seen := *obs
	seen.Hosts = make(map[spec.Address]*observed.Host, len(obs.Hosts))
	for address, h := range obs.Hosts {
		if near[address] {
			seen.Hosts[address] = h
			continue
		}
		far := *h
		far.Domains = nil
		for i := range h.Domains {
			if d := &h.Domains[i]; d.Cluster != st.ClusterID || d.Assignment != nil || uuids[d.UUID] ||
				slices.Contains(unbuilt, d.Address) {
				far.Domains = append(far.Domains, *d)
			}
		}
		seen.Hosts[address] = &far
	}
	return part, &seen, true
}

func mayLackGuests(st state.State) bool {
	for _, h := range st.Hosts.All() {
		if h.Unread {
			return true
		}
	}
	return st.Incomplete
}

// IsRefusal reports whether a plan for a few guests fails for any reason but their blocks' wanting another state. Such
// a verdict may come from what was left out, so it needs the whole fleet.
func IsRefusal(p *plan.Plan) bool {
	return len(p.Unplaced) > 0 ||
		slices.ContainsFunc(p.Errors, func(m plan.Message) bool { return m.Code != plan.CodeOtherState })
}
