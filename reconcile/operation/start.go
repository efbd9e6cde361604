package operation

import (
	"context"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// startSteps boot a stopped guest with a rebuilt definition. A suspended guest is restored instead.
func startSteps() []Step {
	return []Step{
		checkDomainStep(),
		{Name: "redefine", Does: "Regenerate the domain's definition if the guest is shut off.",
			Is: mustKeepDefinition, Do: defineForBoot},
		bootFirmwareStep(),
		{Name: "start", Does: "Verify leadership and start the guest.", Is: hasPower(hypervisor.PowerRunning),
			Do: startGuest},
		verifyRunningStep(),
	}
}

// mustKeepDefinition reports whether the domain is active, or has saved memory that belongs to its current definition.
// It is also kept for the edits that a new one would lose, and for a layer that couldn't be merged.
func mustKeepDefinition(ctx context.Context, r *Runner) (bool, error) {
	d, err := r.requireDomain(ctx)
	return err == nil && (d.Power.Active() || d.Power == hypervisor.PowerSaved || r.wouldLoseEdits(d) ||
		len(r.guest().RecordedLayers(r.inst.Disks)) > 0), err
}

func verifyRunning(ctx context.Context, r *Runner) error { return r.ensureRunning(ctx) }
