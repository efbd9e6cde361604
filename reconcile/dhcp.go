package reconcile

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/reconcile/dhcp"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/internal/reach"
	"github.com/novaplan/novaplan/spec"
)

// RunReservations keeps the DHCP entries of libvirt networks in step with the record, until ctx ends. Operations add
// their guests' entries themselves, so it is left with removals and with edits of the spec.
func (c *Controller) RunReservations(ctx context.Context) error {
	isStale := func(address spec.Address, want []hypervisor.Reservation, _ *observed.Host) bool {
		return !c.env.DHCP.IsCurrent(address, want)
	}
	dhcp.Follow(ctx, c.rec, func() error { return c.excuseSilence(c.syncReservations(ctx, isStale)) },
		func(err error) { c.log.Warn("DHCP", "error", err) })
	return ctx.Err()
}

// checkReservations reads and mends the DHCP entries of every host that has or needs any.
func (c *Controller) checkReservations(ctx context.Context) error {
	return c.syncReservations(ctx, func(a spec.Address, want []hypervisor.Reservation, o *observed.Host) bool {
		return len(want) > 0 || !c.env.DHCP.IsCurrent(a, nil) ||
			slices.ContainsFunc(o.Links, func(l observed.Link) bool { return l.HasReservations })
	})
}

// syncReservations gives the hosts that answer and are due their reservations.
func (c *Controller) syncReservations(
	ctx context.Context, isDue func(spec.Address, []hypervisor.Reservation, *observed.Host) bool,
) error {
	st, seen := c.rec.State(), c.LastObservation()
	if seen == nil || st.IsHeld("") {
		return nil
	}
	var due []spec.Address
	for _, host := range st.Hosts.All() {
		o := seen.Hosts[host.Address]
		if o != nil && o.Reachable && host.Claimed && !host.Unread &&
			isDue(host.Address, dhcp.Reservations(st, host.Address), o) && st.HostMode(host.Address) != spec.ModeFenced {
			due = append(due, host.Address)
		}
	}
	if len(due) == 0 {
		return nil
	}
	if ahead, _ := planner.Behind(st, seen); len(ahead) > 0 {
		return ErrOldCopy
	}
	errs := make([]error, len(due))
	c.fleet.ForEachHost(due, func(address spec.Address) {
		var hindrances []hypervisor.Hindrance
		h, err := c.fleet.OpenClaimed(ctx, st, address)
		if err == nil {
			hindrances, err = c.env.DHCP.Sync(ctx, c.rec.State, address, h)
		}
		for _, hindrance := range hindrances {
			err = errors.Join(err, fmt.Errorf("%s: %w", reach.HostName(st, address), hindrance))
		}
		errs[slices.Index(due, address)] = err
	})
	return errors.Join(errs...)
}
