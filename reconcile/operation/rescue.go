package operation

import (
	"context"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// rescueSteps have an instance boot from a fresh disk, with its own disks beside it. They go as a rebuild does: until
// the guest runs on the rescue disk it can go back. What its own disks hold is never touched.
func rescueSteps() []Step {
	return append([]Step{
		look(),
		{Name: "image", Does: "Bring the rescue image into the host's pool, once. The guest runs on.",
			Is: replacementsMade, Do: rescueImage},
		{Name: "disks", Does: "Make the rescue disk, under a name of its own.",
			Is: replacementsMade, Do: makeRescueDisk, Undo: dropReplacements, Committed: true},
	}, exchangeSteps("Define the domain with the rescue disk before its own, and commit that.",
		"Read back that it runs on the rescue disk, and commit that.")...)
}

// unrescueSteps have a rescued instance boot from its own root disk again. The end of the operation makes the rescue
// disk trash.
func unrescueSteps() []Step {
	return append([]Step{look()},
		exchangeSteps("Define the domain with its own disks only, and commit that.",
			"Read back that it runs on its own disks, and commit that: the rescue disk is trash now.")...)
}

// exchangeSteps end the guest and boot it from other disks, also one that was off.
func exchangeSteps(defines, verifies string) []Step {
	return []Step{
		wasOn(),
		{Name: "shutdown", Does: "Press the ACPI power button, again until the shutdown timeout.", Is: endedOnce,
			Do: func(ctx context.Context, j *Job) error { return j.shutdown(ctx) }},
		{Name: "cut", Does: "Cut the power of a guest that is still on, and commit that it was ended.", Is: endedOnce,
			Do: cutHere, Committed: true},
		{Name: "define", Does: defines, Is: isDefined, Do: define, Undo: defineAsBefore, Committed: true},
		{Name: "start", Does: "Verify leadership, then start by UUID.", Is: runsOther, Do: start},
		{Name: "booted", Does: verifies, Do: verifyOther, Committed: true, Final: true},
	}
}

// rescueImage brings the image, which tells how large the disk will be, and asks for the room that wasn't counted yet.
func rescueImage(ctx context.Context, j *Job) error {
	got, err := j.bringImage(ctx, j.inst.Host, j.inst.Rescue)
	if err != nil {
		return err
	}
	size := (got.Bytes + mib - 1) / mib
	if more := size - j.op.Size.RescueMiB; more > 0 {
		if refused := j.world.Record.State().SpaceFor(j.inst.Host, j.inst.Pool, more); refused != nil {
			return fmt.Errorf("%w: no room for a rescue disk of %d MiB: %w", ErrInvalid, size, refused)
		}
	}
	j.inst.Size.RescueMiB = size
	j.backing = hypervisor.VolumeSpec{BackingPath: got.Path, BackingFormat: got.Format}
	return nil
}

func makeRescueDisk(ctx context.Context, j *Job) error {
	rescue, err := j.freshDisk(ctx, hypervisor.DiskRescue, j.inst.Size.RescueMiB)
	if err != nil {
		return err
	}
	before, err := j.before()
	if err != nil {
		return err
	}
	j.inst.Disks = append([]state.Disk{rescue}, before.Disks...)
	return nil
}

// rescuedOf returns the record that a rescue makes, or its end: the instance's own with a rescue disk, or without.
func rescuedOf(op state.Operation, recorded *state.Instance) *state.Instance {
	if op.Action == state.Unrescue {
		return recorded.OnItsOwn()
	}
	c := *recorded
	c.Rescue = op.Build.Rescue
	if slices.Contains(op.Steps, "disks") {
		c.Disks, c.Size.RescueMiB = op.Build.Disks, op.Build.Size.RescueMiB
	}
	return &c
}

// onRescueDisk reports whether a domain has the rescue disk that the record has of its instance.
func (j *Job) onRescueDisk(d *hypervisor.Domain) bool {
	before, err := j.before()
	return err == nil && slices.ContainsFunc(before.Disks, func(one state.Disk) bool {
		return one.Role == state.DiskRescue && slices.Contains(d.Disks, one.Path)
	})
}
