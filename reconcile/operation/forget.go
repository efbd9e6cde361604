package operation

import (
	"context"
	"errors"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// forgetSteps remove our stamp from the domain, which leaves the guest as it is but unmanaged.
func forgetSteps() []Step {
	return []Step{
		{Name: "look", Does: "Check the domain's stamp, if the domain still exists.",
			Is: isForgotten, Do: doNothing},
		{Name: "autostart", Does: "Switch autostart on again if a move has switched it off.", Is: isForgotten,
			Do: giveAutostartBack},
		{Name: "unstamp", Does: "Remove the stamp.", Is: isForgotten, Do: unstamp},
	}
}

func giveAutostartBack(ctx context.Context, r *Runner) error {
	if !r.inst.Autostart || r.inst.Found == nil {
		return nil
	}
	return r.setAutostart(ctx, r.inst.Host, true)
}

// unstamp removes this instance's stamp from its domain, and leaves any other.
func unstamp(ctx context.Context, r *Runner) error {
	if gone, err := isForgotten(ctx, r); gone || err != nil {
		if errors.Is(err, ErrForeign) {
			return nil
		}
		return err
	}
	return r.changeDomain(ctx, r.inst.Host, func(h hypervisor.Host) error {
		return h.SetStamp(ctx, r.inst.UUID, hypervisor.Stamp{})
	})
}

func isForgotten(ctx context.Context, r *Runner) (bool, error) {
	h, err := r.host(ctx, r.inst.Host)
	if err != nil {
		return false, err
	}
	d, err := h.GetDomain(ctx, r.inst.UUID)
	if errors.Is(err, hypervisor.ErrNotFound) {
		return true, nil
	}
	if err != nil {
		return false, err
	}
	if d.Stamp == nil || d.Stamp.Cluster == "" {
		return true, nil
	}
	return false, r.guest().CheckStamp(d, r.inst.Generation, r.inst.Host)
}
