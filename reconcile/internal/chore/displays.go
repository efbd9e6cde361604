package chore

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// CloseDisplayPorts moves the displays that an earlier release has defined on a host's loopback to sockets, from each
// guest's next start. That start may be the host's own, at its boot.
func (k *Keeper) CloseDisplayPorts(ctx context.Context) error {
	seen := k.Fleet.LastObservation()
	if seen == nil {
		return nil
	}
	var errs []error
	for _, host := range slices.Sorted(maps.Keys(seen.Hosts)) {
		for i := range seen.Hosts[host].Domains {
			if d := &seen.Hosts[host].Domains[i]; d.DisplayPort && !d.Migrating {
				errs = append(errs, k.closeDisplayPort(ctx, host, d))
			}
		}
	}
	return errors.Join(errs...)
}

func (k *Keeper) closeDisplayPort(ctx context.Context, host spec.Address, d *observed.Domain) error {
	isIdle := func(st state.State) bool {
		in, ok := st.Instances.Get(string(d.Address))
		return ok && d.Cluster == st.ClusterID && in.UUID == d.UUID && in.Host == host && in.Phase == state.Active &&
			st.Busy(in.Address) == nil && st.HostMode(host) != spec.ModeFenced
	}
	st := k.Fleet.Record.State()
	if !isIdle(st) {
		return nil
	}
	if _, err := k.Fleet.OpenClaimed(ctx, st, host); err != nil {
		return err
	}
	h, err := k.Fleet.Open(ctx, host) // OpenClaimed's wrapper hides what only some drivers can do.
	if closer, can := hypervisor.As[hypervisor.DisplayPortCloser](h); can && err == nil {
		_, err = k.Fleet.ChangeWhile(isIdle, func() error { return closer.CloseDisplayPorts(ctx, d.UUID) })
	}
	return err
}
