package operation

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// revertibleResizeSteps are resizeSteps with copies of the disks, made before the disks are changed.
func revertibleResizeSteps() []Step {
	steps := slices.Insert(resizeSteps(), 1,
		Step{
			Name: "space", Does: "Check that the pool has room for a full copy of each disk.",
			Is: withMeasuredDisks(hasRevertCopies), Do: checkRoomForImages,
		})
	grow := slices.IndexFunc(steps, func(s Step) bool { return s.Name == "grow" })
	return slices.Insert(steps, grow,
		Step{
			Name: "copy", Does: "Copy each disk, including its backing chain.", Is: hasRevertCopies,
			Do: createDiskImages, Undo: retireFiles,
		},
		Step{
			Name: "kept", Does: "Verify that the copies are complete and of the right size. They are kept " +
				"until the resize is confirmed or reverted.",
			Do: verifyRevertCopies, Committed: true,
		})
}

func verifyRevertCopies(ctx context.Context, r *Runner) error {
	defer func() { r.images = nil }() // Only a shelve returns images in its outcome.
	return verifyDiskImages(ctx, r)
}

// hasRevertCopies reports whether the disks were copied. Verified copies are not made again, because the guest may have
// run since.
func hasRevertCopies(ctx context.Context, r *Runner) (bool, error) {
	if r.isCommitted("kept") {
		return true, nil
	}
	return hasDiskImages(ctx, r)
}

// revertPoint returns the size and disk copies to which the resize can be reverted, or nil. The record replaces the
// time with that of the operation's end; the time set here is for the stamp.
func (r *Runner) revertPoint() *state.Kept {
	tokens := r.journal().Attempts()
	if r.op.Kind != state.Revertible || !r.isCommitted("kept") {
		return nil
	}
	return &state.Kept{
		Flavor: r.inst.Flavor, Size: r.inst.Size, Spare: r.inst.Spare, Disks: r.journal().DiskImages(tokens[len(tokens)-1]),
		At: time.Now().UTC(), Assignment: r.inst.Assignment,
	}
}

// confirmSteps make a resize final. Finishing the operation moves the disk copies to the trash.
func confirmSteps() []Step {
	return []Step{
		checkExchangeStep(),
		{Name: "stamp", Does: "Remove the retained copies from the domain's stamp.", Do: restampConfirmed},
	}
}

func restampConfirmed(ctx context.Context, r *Runner) error {
	after := *r
	after.inst = r.inst.Confirmed()
	if err := restamp(ctx, &after); r.op.Recovery == nil || !errors.Is(err, hypervisor.ErrNotFound) {
		return err
	}
	return nil
}

// revertSteps return an instance to the size and disk copies that a resize kept. Once it runs on those, the disks that
// it has used since go to the trash.
func revertSteps() []Step {
	return []Step{
		checkDomainStep(),
		wasOnStep(),
		shutdownStep(wasStopped),
		committedCutStep(),
		{Name: "define", Does: "Define the domain with the copies and its previous size.", Is: isDefined,
			Do: defineDomain, Undo: defineAsBefore, Committed: true},
		{Name: "start", Does: "Verify leadership and start the guest if it was running.", Is: isRestartedOnReplacements,
			Do: startGuest},
		{Name: "booted", Does: "Verify that the guest runs on the copies. The resized disks go to the trash.",
			Do: verifyRestarted, Committed: true, Final: true},
	}
}
