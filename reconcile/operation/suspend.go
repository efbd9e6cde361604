package operation

import (
	"context"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// suspendSteps write the memory to the host's disk and stop the guest.
func suspendSteps() []Step {
	return []Step{
		stampRequestStep(),
		{Name: "save", Does: "Write the memory to disk (managed save).", Is: hasPower(hypervisor.PowerSaved),
			Do: func(ctx context.Context, r *Runner) error {
				return r.changeDomain(ctx, r.inst.Host, func(h hypervisor.Host) error {
					return r.callOnMemory(ctx, h, h.SaveDomain)
				})
			}},
		{Name: "verify", Does: "Verify that the memory is saved.", Is: hasPower(hypervisor.PowerSaved),
			Do: failWrongPower("suspended")},
	}
}
