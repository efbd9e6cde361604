package operation

import (
	"context"
	"fmt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// resumeSteps resume a paused or suspended guest.
func resumeSteps() []Step {
	return []Step{
		stampRequestStep(),
		{Name: "resume", Does: "Resume the vCPUs, or restore a suspended guest.",
			Is: hasPower(hypervisor.PowerRunning),
			Do: resumeGuest},
		verifyRunningStep(),
	}
}

func resumeGuest(ctx context.Context, r *Runner) error {
	d, err := r.requireDomain(ctx)
	if err != nil {
		return err
	}
	if !d.Power.Active() {
		return r.startDomain(ctx)
	}
	return r.changeDomain(ctx, r.inst.Host, func(h hypervisor.Host) error { return h.ResumeDomain(ctx, r.inst.UUID) })
}

// failWrongPower returns the Do of a verifying step, which runs only if the domain is not in the wanted power state.
func failWrongPower(wanted string) func(context.Context, *Runner) error {
	return func(ctx context.Context, r *Runner) error {
		d, err := r.requireDomain(ctx)
		if err != nil {
			return err
		}
		return fmt.Errorf("%s should be %s, but is %s", d.Name, wanted, d.Power)
	}
}
