package reach

import (
	"context"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/mutant"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/timed"
	"github.com/novaplan/novaplan/spec"
)

// Gate returns a gate that asks every host, apart from those that don't answer and can't have a use for a file.
func (f *Fleet) Gate(ctx context.Context, st state.State) (gate disk.Gate) {
	seen := f.LastObservation()
	if mutant.TrustLocalPool || seen == nil {
		return gate
	}
	for _, address := range KnownHosts(st) {
		v, o := disk.Viewer{Name: HostName(st, address), Err: hypervisor.ErrUnreachable}, seen.Hosts[address]
		if o != nil && o.Reachable {
			h, err := f.Open(ctx, address)
			v.Host, v.Err = timed.Wrap(h, f.Limits), err
		} else if planner.WrittenOff(st, address) && !mayReturnWithForeignDomains(st, address) && !o.IsSlow() {
			continue
		} else if !o.HasSpoken() {
			v.Err = fmt.Errorf("%w; if it is off for good, run %s", v.Err,
				advise.Command("takeover -host-gone %s", address))
		}
		gate.Viewers = append(gate.Viewers, v)
	}
	for _, p := range f.Pools(st) {
		gate.Pools = append(gate.Pools, disk.HostPool(state.NewPool(p)))
	}
	return gate
}

// mayReturnWithForeignDomains reports whether a host may come back, and has domains that novaplan didn't make.
// Fencing it says that they are off, not that they are given up.
func mayReturnWithForeignDomains(st state.State, address spec.Address) bool {
	h, known := st.Hosts.Get(string(address))
	if !known || h.Gone || !h.Claimed {
		return false
	}
	return h.Inventory.Foreign.Instances > 0 || slices.ContainsFunc(st.Residents(address), func(a spec.Address) bool {
		in, ok := st.Instances.Get(string(a))
		return ok && in.Found != nil
	})
}

// IsShared reports whether a pool is declared shared, or was when a file was given up in it.
func IsShared(st state.State, pool state.Pool) bool {
	return pool.Shared || st.Desired != nil && !mutant.TrustLocalPool &&
		slices.ContainsFunc(st.Desired.Spec.Pools, func(now spec.Pool) bool {
			return now.Shared && spec.CanonicalPath(state.Pool{Path: now.Path}.Dir()) == spec.CanonicalPath(pool.Dir())
		})
}
