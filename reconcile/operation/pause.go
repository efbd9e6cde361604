package operation

import (
	"context"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// pauseSteps stop the vCPUs; the memory stays.
func pauseSteps() []Step {
	return []Step{
		stampRequestStep(),
		{Name: "pause", Does: "Stop the vCPUs.", Is: hasPower(hypervisor.PowerPaused),
			Do: func(ctx context.Context, r *Runner) error {
				return r.changeDomain(ctx, r.inst.Host, func(h hypervisor.Host) error {
					return h.PauseDomain(ctx, r.inst.UUID)
				})
			}},
		{Name: "verify", Does: "Verify that the guest is paused.", Is: hasPower(hypervisor.PowerPaused),
			Do: failWrongPower("paused")},
	}
}
