package operation

import (
	"context"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// rescueSteps boot an instance from a new rescue disk, with its own disks attached. Like a rebuild, a rescue can be
// undone until the guest runs on the new disk. The content of the instance's own disks is never changed.
func rescueSteps() []Step {
	return append([]Step{
		checkDomainStep(),
		{Name: "image", Does: "Upload the rescue image unless it is cached. The guest keeps running.",
			Is: hasReplacements, Do: ensureRescueImage},
		{Name: "disks", Does: "Create the rescue disk under a new name.",
			Is: hasReplacements, Do: createRescueDisk, Undo: retireFiles, Committed: true},
		{Name: state.StepRewritten, Does: "If the keypair was edited, write it to the config drive for the rescue system.",
			Is: hasKeyForRescue, Do: writeKeyForRescue},
	}, exchangeSteps("Define the domain with the rescue disk ahead of its own disks.",
		"Verify that the guest runs on the rescue disk.")...)
}

// unrescueSteps boot a rescued instance from its own root disk again. Finishing the operation moves the rescue disk to
// the trash.
func unrescueSteps() []Step {
	return append([]Step{checkDomainStep()},
		exchangeSteps("Define the domain without the rescue disk.",
			"Verify that the guest runs on its own disks. The rescue disk goes to the trash.")...)
}

// exchangeSteps stop the guest and boot it from other disks, even if it was off before.
func exchangeSteps(defines, verifies string) []Step {
	return []Step{
		wasOnStep(),
		shutdownStep(wasStopped),
		committedCutStep(),
		{Name: "define", Does: defines, Is: isDefined, Do: defineDomain, Undo: defineAsBefore, Committed: true},
		{Name: "start", Does: "Verify leadership and start the guest.", Is: isRunningOnReplacements, Do: startGuest},
		{Name: "booted", Does: verifies, Do: verifyOnReplacements, Committed: true, Final: true},
	}
}

// ensureRescueImage uploads the image, which determines the size of the rescue disk. If that is more than was planned,
// it checks that the pool has room for the difference.
func ensureRescueImage(ctx context.Context, r *Runner) error {
	got, err := r.ensureImageOn(ctx, r.inst.Host, r.inst.Rescue)
	if err != nil {
		return err
	}
	size := (got.Bytes + mib - 1) / mib
	if more := size - r.op.Size.RescueMiB; more > 0 {
		if refused := r.env.Record.State().SpaceFor(r.inst.Host, r.inst.Pool, more); refused != nil {
			return fmt.Errorf("%w: no room for a rescue disk of %d MiB: %w", ErrInvalid, size, refused)
		}
	}
	r.inst.Size.RescueMiB = size
	r.backing = got
	return nil
}

func createRescueDisk(ctx context.Context, r *Runner) error {
	rescue, err := r.createOverlay(ctx, hypervisor.DiskRescue, r.inst.Size.RescueMiB)
	if err != nil {
		return err
	}
	before, err := r.recordedInstance()
	if err != nil {
		return err
	}
	r.inst.Disks = append([]state.Disk{rescue}, before.Disks...)
	return nil
}

// usesRescueDisk reports whether a domain uses the instance's recorded rescue disk.
func (r *Runner) usesRescueDisk(d *hypervisor.Domain) bool {
	before, err := r.recordedInstance()
	return err == nil && slices.ContainsFunc(before.Disks, func(one state.Disk) bool {
		return one.Role == state.DiskRescue && slices.Contains(d.Disks, one.Path)
	})
}
