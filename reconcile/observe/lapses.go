package observe

import (
	"context"

	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// ManualPoolFinder is implemented by hosts whose pools may mount their storage. FindManualPool returns the active pool
// of a path if it does so and has no autostart, and otherwise nil.
type ManualPoolFinder interface {
	FindManualPool(ctx context.Context, pool hypervisor.Pool) (*hypervisor.ManualPool, error)
}

// LapseOf describes a libvirt network that is stopped or has no autostart. ok is false for any other.
func LapseOf(n hypervisor.Network) (lapse observed.Lapse, ok bool) {
	lapse = observed.Lapse{Kind: "net", Name: n.Name, Inactive: !n.Active, Transient: n.Transient}
	return lapse, n.Kind == hypervisor.NetworkLibvirt && (!n.Active || n.Manual || n.Transient)
}

// readManualPools notes the pools with recorded files that won't be mounted after the host's reboot. A pool that
// can't be asked has just been stopped, which the next observation shows.
func readManualPools(ctx context.Context, v *visit) {
	finder, can := v.conn.(ManualPoolFinder)
	for i := range v.pools {
		s := &v.pools[i]
		if !can || s.idle != nil || len(s.recordedFiles) == 0 || !s.pool.Traits().Files {
			continue
		}
		if manual, err := finder.FindManualPool(ctx, s.port()); err == nil && manual != nil {
			v.seen.LapsingPools = append(v.seen.LapsingPools,
				observed.Lapse{Kind: "pool", Name: manual.Name, Path: s.pool.Path, Transient: manual.Transient})
		}
	}
}
