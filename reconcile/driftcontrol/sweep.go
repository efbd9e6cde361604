package driftcontrol

import (
	"context"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/spec"
)

// noteLeftDomains asks for a sweep of a host that has the definition of a guest that has left it. That can't wait for
// housekeeping: if the call that made it came late, a start may be following.
func (c *driftController) noteLeftDomains(st state.State, host spec.Address, o *observed.Host) {
	hasLeft := func(d observed.Domain) bool {
		if d.Power != observed.PowerOff || d.Cluster != st.ClusterID {
			return false
		}
		in, ok := st.Instances.Get(string(d.Address))
		if !ok || in.UUID != d.UUID { // It may have been renamed.
			a, _ := c.addresses.lookup(st)(d.UUID)
			if in, ok = st.Instances.Get(string(a)); !ok {
				return c.ended.lookup(st)(d.UUID)
			}
		}
		return in.Host != host && in.Phase == state.Active && st.Busy(in.Address) == nil
	}
	if o.Reachable && o.Claimed && !slices.Contains(c.unswept, host) && slices.ContainsFunc(o.Domains, hasLeft) {
		c.unswept = append(c.unswept, host)
	}
}

// startSweep sweeps the hosts that noteLeftDomains has found. What is left of their definitions is found again by the
// next observation.
func (c *driftController) startSweep(ctx context.Context) {
	hosts, seen := c.unswept, c.seen
	c.unswept = nil
	if c.cutOff != "" {
		return
	}
	c.sweeping = true
	c.startWork(ctx, func() {
		if err := c.env.Actions.Sweep(ctx, seen, hosts); err != nil { // Housekeeping warns of what lasts.
			c.env.Log.Debug("can't remove a stale definition", "error", err)
		}
	}, func() { c.sweeping = false })
}
