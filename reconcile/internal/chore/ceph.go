package chore

import (
	"context"
	"fmt"

	"golang.org/x/sync/errgroup"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/internal/reach"
	"github.com/novaplan/novaplan/spec"
)

type hostPool struct {
	host spec.Address
	pool hypervisor.Pool
}

// InstallCephLogins gives the logins in force to the hosts with guests in a pool, once for each login. A host without
// it could be observed only by a scan.
func (k *Keeper) InstallCephLogins(ctx context.Context) error {
	st, seen := k.Fleet.Record.State(), k.Fleet.LastObservation()
	var calls errgroup.Group
	calls.SetLimit(k.Fleet.Parallel)
	for _, p := range st.Whole().Pools {
		if p.Ceph == nil || seen == nil || st.IsHeld("") { // An archive may have an earlier key.
			continue
		}
		login := fmt.Sprint(p.Ceph.Monitors, p.Ceph.User, p.Ceph.Key.HMAC)
		for _, address := range reach.KnownHosts(st) {
			o, at := seen.Hosts[address], hostPool{address, disk.HostPool(state.NewPool(p))}
			if has, _ := k.installedLogins.Load(at); has == login || o == nil || !o.Claimed ||
				!o.UsesPool(p.Path) || o.PoolProblem(p.Path) != nil || st.HostMode(address) == spec.ModeFenced {
				continue
			}
			calls.Go(func() error {
				h, err := k.Fleet.OpenClaimed(ctx, st, address)
				if err == nil {
					_, err = h.EnsurePool(ctx, at.pool)
				}
				if err == nil {
					k.installedLogins.Store(at, login)
				}
				return err
			})
		}
	}
	return calls.Wait()
}
