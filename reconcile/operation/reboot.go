package operation

import (
	"context"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// rebootSteps stop the guest and boot it from the same disks with a rebuilt definition. The stop is committed before
// the boot, so that a resumed run doesn't stop the guest again.
func rebootSteps(end ...Step) []Step {
	begin := []Step{checkDomainStep(), wasOnStep()}
	return append(append(begin, end...),
		committedCutStep(),
		Step{Name: "redefine", Does: "Regenerate the domain's definition.", Is: mustKeepDefinition, Do: defineForBoot},
		bootFirmwareStep(),
		Step{
			Name: "start", Does: "Verify leadership and start the guest.", Is: hasPower(hypervisor.PowerRunning),
			Do: startGuest,
		},
		Step{
			Name: "verify", Does: "Verify that the guest is running.", Is: hasPower(hypervisor.PowerRunning),
			Do: verifyRunning,
		},
		healthyStep(),
	)
}

func softRebootSteps() []Step {
	return rebootSteps(shutdownStep(wasStopped))
}

func hardRebootSteps() []Step { return rebootSteps() }

// wasStopped reports whether the guest has been off since the operation began.
func wasStopped(ctx context.Context, r *Runner) (bool, error) {
	if r.isCommitted("cut") {
		return true, nil
	}
	return isOff(ctx, r)
}
