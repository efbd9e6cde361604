package operation

import (
	"context"
	"fmt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// A domain's stamp holds the ID of the last request that changed the domain. Operations that define the domain write
// the ID with the definition. The others use the steps in this file.

// stampRequestStep is checkDomainStep, and also writes the request ID into the stamp.
func stampRequestStep() Step {
	s := checkDomainStep()
	s.Does += " Write the request ID into the stamp."
	s.Is = func(ctx context.Context, r *Runner) (bool, error) {
		if r.op.Instance == "" { // An unattached volume has no domain.
			return true, nil
		}
		d, err := r.requireClaimedDomain(ctx)
		if err != nil {
			return false, err
		}
		r.observed = d
		return d.Stamp.Request == r.op.Request, nil
	}
	s.Do = func(ctx context.Context, r *Runner) error { return r.stampRequest(ctx, r.observed) }
	return s
}

// verifyRunningStep is the last step of a start or resume. It also writes the request ID, because a restored guest has
// the stamp from the time it was saved.
func verifyRunningStep() Step {
	return Step{Name: "verify", Does: "Verify that the guest is running, with the request ID in its stamp.",
		Is: func(ctx context.Context, r *Runner) (bool, error) {
			d, err := r.requireDomain(ctx)
			return err == nil && d.Power == hypervisor.PowerRunning && d.Stamp.Request == r.op.Request, err
		},
		Do: func(ctx context.Context, r *Runner) error {
			if err := r.ensureRunning(ctx); err != nil {
				return err
			}
			d, err := r.requireClaimedDomain(ctx)
			if err != nil {
				return err
			}
			return r.stampRequest(ctx, d)
		}}
}

// stampRequest writes the request ID into the stamp of a domain that was just read, and keeps the rest of the stamp.
// The ID is only informational, so a refusal is logged and ignored.
func (r *Runner) stampRequest(ctx context.Context, d *hypervisor.Domain) error {
	if d.Stamp.Request == r.op.Request {
		return nil
	}
	h, err := r.claimedHost(ctx, r.inst.Host)
	if err != nil {
		return err
	}
	stamp := *d.Stamp
	stamp.Request = r.op.Request
	if err := h.SetStamp(ctx, r.inst.UUID, stamp); isUnanswered(err) {
		return fmt.Errorf("stamp: %w", err)
	} else if err != nil {
		r.log.Warn("the stamp doesn't get the request's id", "error", err)
	}
	return nil
}
