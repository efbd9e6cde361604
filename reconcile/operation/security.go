package operation

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// filterOf returns what may pass a NIC of an instance, nil when nothing is in the way.
func filterOf(inst *state.Instance, n state.NIC) (*hypervisor.Filter, error) {
	if !inst.Guards(n) {
		return nil, nil
	}
	f := &hypervisor.Filter{Closed: inst.Security.Closed}
	if n.IP != "" { // else it isn't known which ones the guest has
		f.Addresses = append([]string{n.IP}, strings.Fields(n.Allowed)...)
	}
	for _, text := range inst.Security.Rules {
		r, err := spec.ParseSecurityRule(text)
		if err != nil {
			return nil, fmt.Errorf("%w: %s: %w", ErrInvalid, inst.Address, err)
		}
		f.Rules = append(f.Rules, filterRules(r)...)
	}
	return f, nil
}

// filterRules are a rule of each family that it is about.
func filterRules(r spec.SecurityRule) []hypervisor.FilterRule {
	one := hypervisor.FilterRule{
		Out: r.Direction == spec.Egress, Protocol: r.Protocol, FirstPort: r.FirstPort,
		LastPort: r.LastPort, Peer: r.CIDR,
	}
	six := one
	six.IPv6 = true
	switch peer, err := netip.ParsePrefix(r.CIDR); {
	case r.Protocol == "icmp", err == nil && peer.Addr().Is4():
		return []hypervisor.FilterRule{one}
	case r.Protocol == "icmpv6", err == nil:
		return []hypervisor.FilterRule{six}
	}
	return []hypervisor.FilterRule{one, six}
}

// guardStep has the destination of a live migration know what may pass the guest's NICs before it comes.
func guardStep() Step {
	return Step{
		Name: "guard", Does: "Have the destination know what may pass the guest's NICs.", Is: guardedThere,
		Do:   guardThere,
		Undo: func(ctx context.Context, j *Job) error { return j.unguard(ctx, j.op.To) },
	}
}

func unguardStep() Step {
	return Step{Name: "unguard", Does: "Have the source forget it.",
		Do: func(ctx context.Context, j *Job) error { return j.unguard(ctx, j.op.From) }}
}

func guardedThere(_ context.Context, j *Job) (bool, error) {
	return j.did("moved") || !guarded(j.inst), nil
}

func guarded(inst *state.Instance) bool { return slices.ContainsFunc(inst.NICs, inst.Guards) }

func guardThere(ctx context.Context, j *Job) error {
	nics, err := j.nics(j.inst, j.op.To)
	if err != nil {
		return err
	}
	return j.act(ctx, j.op.To, func(h hypervisor.Host) error { return h.SetFilters(ctx, j.inst.UUID, nics) })
}

// unguard has a host forget what may pass the NICs of a guest that isn't there. What is left of it does no harm, so a
// host that doesn't answer isn't waited for.
func (j *Job) unguard(ctx context.Context, address spec.Address) error {
	if !guarded(j.inst) {
		return nil
	}
	err := j.act(ctx, address, func(h hypervisor.Host) error { return h.DropFilters(ctx, j.inst.UUID) })
	if errors.Is(err, ErrLost) {
		return err
	}
	if err != nil {
		j.log.Info("network filters are left", "host", string(address), "error", err)
	}
	return ctx.Err()
}
