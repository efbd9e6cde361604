package operation

import (
	"context"
	"fmt"
)

// restoreSteps define and start an instance again from its recorded disks, because its domain is
// missing from its host.
func restoreSteps() []Step {
	return []Step{
		{Name: "look", Does: "Check the host's claim, and that no other domain has the instance's UUID.",
			Is: checkNotForeign, Do: doNothing},
		astrayStep(),
		{Name: "disks", Does: "Check that every recorded disk exists.", Is: hasAllDisks, Do: failDisksMissing},
		findTPMStep(),
		{Name: "define", Does: "Define the domain with its stamp.",
			Is: isDefined, Do: defineDomain, Undo: removeOwnDomain, Committed: true},
		{Name: "start", Does: "Verify leadership and start the guest.", Is: isStartedIfWanted, Do: startGuest},
		{Name: "verify", Does: "Verify that the guest is running.", Is: isStartedIfWanted, Do: verifyRunning},
	}
}

func hasAllDisks(ctx context.Context, r *Runner) (bool, error) {
	return r.disksExist(ctx, r.inst.Host, r.inst.Disks)
}

func failDisksMissing(_ context.Context, r *Runner) error {
	return fmt.Errorf("%w: disks of %s are missing in %s on %s; terminate it, or bring them back",
		ErrInvalid, r.inst.Address, r.inst.Pool.Path, r.hostName(r.inst.Host))
}
