package operation

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/reconcile/hostwork"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// findDomain returns the instance's domain on a host, or nil if there is none. It fails if the domain is not ours or
// its generation exceeds maxGeneration. It waits for the end of a start or a managed save, which an earlier leader or a
// call without an answer may have begun, so that no step takes such a domain for a paused guest.
func (r *Runner) findDomain(
	ctx context.Context, address spec.Address, maxGeneration uint64,
) (*hypervisor.Domain, error) {
	d, err := r.readDomain(ctx, address, maxGeneration)
	if hostwork.IsInTransition(d) && r.overdueError() == nil {
		return r.awaitTransition(ctx, address, maxGeneration)
	}
	return d, err
}

// readDomain is findDomain without the wait.
func (r *Runner) readDomain(
	ctx context.Context, address spec.Address, maxGeneration uint64,
) (*hypervisor.Domain, error) {
	if r.isGivenUp(address) {
		return nil, nil // The final step has seen none there.
	}
	h, err := r.host(ctx, address)
	if err != nil {
		return nil, err
	}
	asking, cancel := r.limitIfProvenOff(ctx, address)
	defer cancel()
	d, err := h.GetDomain(asking, r.inst.UUID)
	if errors.Is(err, hypervisor.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	if err := r.guest().CheckStamp(d, maxGeneration, address); err != nil {
		return nil, err
	}
	r.lookBelowLayers(address, &d)
	if address == r.inst.Host {
		r.seen = d
	}
	if address == r.inst.Host && len(d.PCI) > 0 {
		if err := r.notePCI(ctx, &d); err != nil {
			return nil, err
		}
	}
	if r.watchesDisks {
		if err := r.guest().CheckDisksInUse(ctx, address, &d); err != nil {
			return nil, err
		}
	}
	return &d, nil
}

// requireDomain returns the domain on the instance's own host, and fails if there is none.
func (r *Runner) requireDomain(ctx context.Context) (*hypervisor.Domain, error) {
	d, err := r.findDomain(ctx, r.inst.Host, r.inst.Generation)
	if err == nil && d == nil {
		return nil, fmt.Errorf("%w: %s %w of %s", ErrInvalid, r.hostName(r.inst.Host), errNoDomain, r.inst.Address)
	}
	return d, err
}

// power returns the power state of the instance's domain on a host, or "" if there is no domain.
func (r *Runner) power(ctx context.Context, address spec.Address) (hypervisor.Power, error) {
	d, err := r.findDomain(ctx, address, r.inst.Generation)
	if err != nil || d == nil {
		return "", err
	}
	return d.Power, nil
}

// isOff reports whether the domain is inactive or missing.
func isOff(ctx context.Context, r *Runner) (bool, error) {
	p, err := r.power(ctx, r.inst.Host)
	return err == nil && !p.Active(), err
}

// hasPower returns a check that the domain is in one of the given power states.
func hasPower(powers ...hypervisor.Power) func(context.Context, *Runner) (bool, error) {
	return func(ctx context.Context, r *Runner) (bool, error) {
		d, err := r.requireDomain(ctx)
		if err != nil {
			return false, err
		}
		return slices.Contains(powers, d.Power), nil
	}
}

// checkDomainStep is the first step of an operation on an existing domain, which must exist and be ours.
func checkDomainStep() Step {
	return Step{
		Name: "look", Does: "Check that the domain's stamp is this instance's and not ahead of the record.",
		Is: func(ctx context.Context, r *Runner) (bool, error) {
			_, err := r.requireClaimedDomain(ctx)
			return err == nil, err
		},
		Do: doNothing,
	}
}

// requireClaimedDomain is requireDomain, and also verifies our claim on the host.
func (r *Runner) requireClaimedDomain(ctx context.Context) (*hypervisor.Domain, error) {
	d, err := r.requireDomain(ctx)
	if err != nil {
		return nil, err
	}
	_, err = r.claimedHost(ctx, r.inst.Host)
	return d, err
}

// changeDomain makes a call that changes the domain, after verifying the claim. It ignores ErrState, which means that
// the domain is in the wanted state already; the next check confirms that.
func (r *Runner) changeDomain(ctx context.Context, address spec.Address, call func(hypervisor.Host) error) error {
	h, err := r.claimedHost(ctx, address)
	if err != nil {
		return err
	}
	if err := call(h); err != nil && !errors.Is(err, hypervisor.ErrState) {
		return err
	}
	return nil
}
