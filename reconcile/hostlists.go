package reconcile

import (
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// withRecordedHosts translates s and gone to the hosts and addresses of the record. Files that were not applied yet may
// list the hosts in another order. A host that is new in them has nothing to take over.
func withRecordedHosts(st state.State, s *spec.Spec, gone []spec.Address) (*spec.Spec, []spec.Address) {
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
