package operation

import (
	"context"
	"fmt"
	"slices"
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
		{Name: "define", Does: "Define the domain with its stamp. If its pool holds no files, write the config " +
			"drive again first.", Is: isDefined, Do: defineRestored, Undo: removeOwnDomain, Committed: true},
		{Name: "start", Does: "Verify leadership and start the guest.", Is: isStartedIfWanted, Do: startGuest},
		{Name: "verify", Does: "Verify that the guest is running.", Is: isStartedIfWanted, Do: verifyRunning},
	}
}

func hasAllDisks(ctx context.Context, r *Runner) (bool, error) {
	return r.disksExist(ctx, r.inst.Host, slices.DeleteFunc(slices.Clone(r.inst.Disks), r.inst.IsLooseDrive))
}

// defineRestored doesn't trust a config drive outside the pool. The host may have been reinstalled, or have died before
// a migration had written the drive there.
func defineRestored(ctx context.Context, r *Runner) error {
	if i := slices.IndexFunc(r.inst.Disks, r.inst.IsLooseDrive); i >= 0 {
		drive := r.inst.Disks[i]
		at := r.refOf(r.inst.Host, drive)
		exists, err := r.fileExists(ctx, at)
		if err == nil && !exists {
			err = r.createDisk(ctx, content{at, drive.Format}, drive.Bytes, Image{})
		}
		if err != nil {
			return fmt.Errorf("config drive: %w", err)
		}
		if err := rewriteConfigDrive(ctx, r); err != nil {
			return err
		}
	}
	return defineDomain(ctx, r)
}

func failDisksMissing(_ context.Context, r *Runner) error {
	return fmt.Errorf("%w: disks of %s are missing in %s on %s; terminate it, or bring them back",
		ErrInvalid, r.inst.Address, r.inst.Pool.Path, r.hostName(r.inst.Host))
}
