package operation

import (
	"context"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// rebootSteps end the guest and boot it again with its definition rebuilt, on the same disks. That it was ended is
// committed before it boots, so that whoever goes on doesn't end it a second time.
func rebootSteps(end ...Step) []Step {
	begin := []Step{look(), wasOn()}
	return append(append(begin, end...),
		Step{
			Name: "cut", Does: "Cut the power of a guest that is still on, and commit that it was ended.",
			Is: endedOnce, Do: cutHere, Committed: true,
		},
		Step{Name: "redefine", Does: "Rebuild the definition.", Is: keepsDefinition, Do: define},
		Step{Name: "start", Does: "Verify leadership, then start by UUID.", Is: is(hypervisor.PowerRunning), Do: start},
		Step{Name: "verify", Does: "Read back that it runs.", Is: is(hypervisor.PowerRunning), Do: verifyRuns},
		healthyStep(),
	)
}

func softRebootSteps() []Step {
	return rebootSteps(Step{Name: "shutdown", Does: "Press the ACPI power button, again until the shutdown timeout.",
		Is: endedOnce, Do: func(ctx context.Context, j *Job) error { return j.shutdown(ctx) }})
}

func hardRebootSteps() []Step { return rebootSteps() }

// endedOnce reports that the guest was off since the reboot began.
func endedOnce(ctx context.Context, j *Job) (bool, error) {
	if j.did("cut") {
		return true, nil
	}
	return isOff(ctx, j)
}
