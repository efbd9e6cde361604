package operation

import (
	"context"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// terminateSteps remove an instance's domain but leave its disks. Finishing the operation records them as trash, and
// housekeeping deletes them when their retention expires.
func terminateSteps() []Step {
	return []Step{
		{Name: "look", Does: "Check the domain's stamp, if the domain still exists.",
			Is: checkNotForeign, Do: doNothing},
		{Name: "shutdown", Does: "Press the ACPI power button repeatedly until the guest is off or times out.",
			Is: isOff, Do: func(ctx context.Context, r *Runner) error { return r.shutdown(ctx) }},
		{Name: "cut", Does: "Cut the power if the guest is still on.", Is: isOff, Do: forceOff},
		{Name: "undefine", Does: "Undefine the domain and verify that it is gone.", Is: isGone,
			Do: removeOwnDomain},
		astrayStep(),
		{Name: "config-drive", Does: "Delete the config drive, which holds no guest data.",
			Do: deleteRecordedConfigDrive},
	}
}

func isGone(ctx context.Context, r *Runner) (bool, error) {
	d, err := r.findDomain(ctx, r.inst.Host, r.inst.Generation)
	return err == nil && d == nil, err
}

func deleteRecordedConfigDrive(ctx context.Context, r *Runner) error {
	return r.deleteDisks(ctx, r.inst.Host, r.disks(hypervisor.DiskConfig))
}
