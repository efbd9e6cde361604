package reconcile

import (
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// asRecorded returns what a takeover is about with the hosts that the record has, under their addresses there. Files
// that weren't applied yet may have a list of hosts in another order; a host that is new in them has nothing to be
// taken over.
func asRecorded(st state.State, s *spec.Spec, gone []spec.Address) (*spec.Spec, []spec.Address) {
	names := st.HostNames(s)
	if len(names) == 0 {
		return s, gone
	}
	with, was := *s, map[spec.Address]spec.Address{}
	with.Hosts = st.Desired.Spec.Hosts
	for old, now := range names {
		was[now] = old
	}
	var recorded []spec.Address
	for _, a := range gone {
		if old := was[a]; old != "" {
			recorded = append(recorded, old)
		} else if names[a] == "" {
			recorded = append(recorded, a)
		}
	}
	return &with, recorded
}
