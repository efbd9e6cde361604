package status

import (
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/convert"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/spec"
)

// fleetView joins the record, a spec and an observation.
type fleetView struct {
	heads map[string]uint64 // see noteOwner

	st         state.State
	desired    *state.Desired
	observed   *observed.Fleet
	zones      map[spec.Address]string
	domains    map[string]domainOnHost   // by UUID
	duplicates map[string][]spec.Address // by UUID, the hosts of each guest that runs on more than one
	shared     map[string]bool           // paths of pools that hosts share
	outdated   *state.OutdatedFinder
	opts       Options
}

type domainOnHost struct {
	host   spec.Address
	domain *observed.Domain
}

func newFleetView(st state.State, desired *spec.Spec, seen *observed.Fleet) *fleetView {
	v := &fleetView{
		st: st, desired: st.Desired, observed: seen, outdated: st.NewOutdatedFinder(),
		zones: convert.ZoneNames(desired), domains: map[string]domainOnHost{},
		shared:     map[string]bool{},
		duplicates: map[string][]spec.Address{},
	}
	if v.desired == nil || v.desired.Spec != desired { // the applied spec has its index already
		v.desired = state.NewDesired(desired)
	}
	for i := range desired.Pools {
		v.shared[desired.Pools[i].Path] = desired.Pools[i].Shared
	}
	for address, o := range seen.Hosts {
		for i := range o.Domains {
			d := &o.Domains[i]
			had, ok := v.domains[d.UUID]
			if ok && rankDomain(d) == rankLive && rankDomain(had.domain) == rankLive &&
				!v.isSameMachine(had.host, address) {
				if v.duplicates[d.UUID] == nil {
					v.duplicates[d.UUID] = []spec.Address{had.host}
				}
				v.duplicates[d.UUID] = append(v.duplicates[d.UUID], address)
			}
			if !ok || rankDomain(d) > rankDomain(had.domain) ||
				rankDomain(d) == rankDomain(had.domain) && d.Generation > had.domain.Generation {
				v.domains[d.UUID] = domainOnHost{address, d}
			}
		}
	}
	return v
}

// The results of rankDomain, from worst to best.
const (
	rankOff = iota
	rankIncoming
	rankLive // running, paused or saved
)

// rankDomain ranks the domains of one instance by how well they represent it.
func rankDomain(d *observed.Domain) int {
	switch d.Power {
	case observed.PowerOff, observed.PowerCrashed:
		return rankOff
	case observed.PowerIncoming:
		return rankIncoming
	}
	return rankLive
}

func (v *fleetView) hostName(address spec.Address) string {
	if h := v.desired.Index.Hosts[address]; h != nil {
		return h.Name
	}
	if h, ok := v.st.Hosts.Get(string(address)); ok {
		return h.Name
	}
	return address.Short()
}

// isSameMachine reports whether two addresses were observed to be one host. Its block may have different names in the
// spec and in the record.
func (v *fleetView) isSameMachine(a, b spec.Address) bool {
	one, other := v.observed.Hosts[a], v.observed.Hosts[b]
	return one != nil && other != nil && one.Inventory.UUID != "" && one.Inventory.UUID == other.Inventory.UUID
}
