package scope

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/auth"
	"github.com/novaplan/novaplan/spec"
)

// CheckCephLogins refuses a viewer's spec that names a host or a monitor which isn't in force, if there is a Ceph pool.
// To observe the pool, the server would unseal its key and hand it to that host. The same goes for a bucket.
func CheckCephLogins(caller auth.Caller, st state.State, brought *spec.Spec) error {
	if caller.Role == "" || caller.Role.Includes(state.Operator) || brought.Tenant {
		return nil
	}
	refuse := func(a spec.Address) error {
		return &wire.Error{Code: wire.CodeForbidden, Message: string(a) + " has an address that the applied spec lacks: " +
			"only an operator can make the server use the key of a Ceph pool there"}
	}
	inForce := st.Whole()
	for _, b := range brought.Buckets {
		if was := inForce.BucketAt(b.URL()); was == nil || was.CACert != b.CACert || was.Addressing != b.Addressing {
			return &wire.Error{Code: wire.CodeForbidden, Message: string(b.Address) + " has an address that the " +
				"applied spec lacks: only an operator can make the server connect to it"}
		}
	}
	hasKeys := slices.ContainsFunc(st.PoolsInUse(), func(p state.Pool) bool { return p.Traits().Networked })
	for _, p := range slices.Concat(brought.Pools, inForce.Pools) {
		was := inForce.CephOf(p.Path)
		if p.Ceph != nil && (was == nil || !slices.Equal(was.Monitors, p.Ceph.Monitors)) {
			return refuse(p.Address)
		}
		hasKeys = hasKeys || p.Traits().Networked
	}
	if !hasKeys {
		return nil
	}
	known := make(map[string]bool, len(inForce.Hosts))
	for i := range inForce.Hosts {
		known[inForce.Hosts[i].URI] = true
	}
	for i := range brought.Hosts {
		if h := &brought.Hosts[i]; !known[h.URI] {
			return refuse(h.Address)
		}
	}
	return nil
}
