package operation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// leasePoll is the time between two looks at a lease that is about to end.
const leasePoll = 3 * time.Second

// hasReservations reports whether the instance has an address that a libvirt network hands out.
func (r *Runner) hasReservations() bool {
	return slices.ContainsFunc(r.inst.NICs, func(nic state.NIC) bool {
		n := r.desired.Index.Networks[nic.Network]
		return n != nil && n.DHCP == spec.DHCPLibvirt && nic.IP != ""
	})
}

// reserveAddresses tells the libvirt networks of a host the guest's addresses, before it can ask for them there. It
// waits for the lease of an address's previous owner to end. Other hindrances are only warned of: the guest may well
// have its address from elsewhere, and must not stay off or on a failing host for that.
func (r *Runner) reserveAddresses(ctx context.Context, host spec.Address) error {
	if !r.hasReservations() {
		return nil
	}
	warn := func(err error) { r.report(planner.Progress{Step: state.StepWarning, Message: err.Error()}) }
	for waited := time.Duration(0); ; waited += leasePoll {
		h, err := r.claimedHost(ctx, host)
		if err != nil {
			return err
		}
		hindrances, err := r.env.DHCP.Sync(ctx, r.env.Record.State, host, h)
		if isUnanswered(err) || ctx.Err() != nil {
			return cmp.Or(err, ctx.Err())
		} else if err != nil {
			warn(err)
		}
		hindrances = slices.DeleteFunc(hindrances, func(h hypervisor.Hindrance) bool {
			return !slices.ContainsFunc(r.inst.NICs, func(n state.NIC) bool { return strings.EqualFold(n.MAC, h.MAC) })
		})
		passing := slices.IndexFunc(hindrances, func(h hypervisor.Hindrance) bool { return h.Passing })
		if passing < 0 || waited > hypervisor.ReservedLease {
			for _, h := range hindrances {
				warn(h)
			}
			return nil
		}
		if waited == 0 {
			r.report(planner.Progress{Step: "dhcp", Message: "waiting up to two minutes for the previous lease of " +
				hindrances[passing].IP + " to end"})
		}
		if err := r.access().Wait(ctx, leasePoll); err != nil {
			return err
		}
		r.base.DoubtClaim(host)
	}
}

// dropReservations deletes the entries that are left on a host that is being released. They harm nobody, so a failure
// doesn't keep the host.
func (r *Runner) dropReservations(ctx context.Context, h hypervisor.Host) {
	if !r.desired.Spec.UsesDHCP(spec.DHCPLibvirt) || planner.WrittenOff(r.env.Record.State(), r.op.From) {
		return
	}
	claim, err := h.GetClaim(ctx)
	if err == nil && claim.Cluster == r.cluster {
		_, err = r.env.DHCP.Sync(ctx, r.env.Record.State, r.op.From, h)
	}
	if err != nil && !errors.Is(err, hypervisor.ErrNotFound) {
		r.warn(fmt.Sprintf("DHCP entries may stay in its libvirt networks: %v. `virsh net-edit` removes them.", err))
	}
}
