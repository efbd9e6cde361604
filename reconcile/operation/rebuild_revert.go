package operation

import (
	"context"
	"errors"
	"fmt"
	"path"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// revertRebuildSteps return an instance to the root disk that a rebuild moved to the trash. Its current root disk goes
// to the trash once the guest runs on the old one. Until then either disk can be used, because a disk is not written
// while no guest runs on it.
func revertRebuildSteps() []Step {
	return []Step{
		checkDomainStep(),
		{Name: "disk", Does: "Check that the root disk from before is in the pool, whole, " +
			"with the image that it stands on. The guest runs on.",
			Is: hasOldRoot, Do: failRootMissing},
		wasOnStep(),
		{Name: "shutdown", Does: "Press the ACPI power button, again until the shutdown timeout.", Is: wasStopped,
			Do: func(ctx context.Context, r *Runner) error { return r.shutdown(ctx) }},
		{Name: "cut", Does: "Cut the power of a guest that is still on, and commit that it was ended.", Is: wasStopped,
			Do: forceOff, Committed: true},
		{Name: "grow", Does: "Make the disk as large as the one that it replaces, should that have grown since.",
			Is: isRootLargeEnough, Do: growRoot},
		{Name: "define", Does: "Define the domain with the root disk from before, and commit that.", Is: isDefined,
			Do: defineDomain, Undo: defineAsBefore, Committed: true},
		{Name: "start", Does: "Verify leadership and start it, when it ran before.", Is: isRestartedOnReplacements,
			Do: startGuest},
		{Name: "booted",
			Does: "Read back that it runs on that disk, and commit that: the one that it had is trash now.",
			Do:   verifyRestarted, Committed: true, Final: true},
	}
}

// oldRootVolume returns the volume of the root disk that the instance gets back.
func (r *Runner) oldRootVolume(ctx context.Context) (hypervisor.Host, hypervisor.Volume, error) {
	h, err := r.storageHost(ctx, r.inst.Host)
	if err != nil {
		return nil, hypervisor.Volume{}, err
	}
	v, err := h.GetVolume(ctx, r.pool(), path.Base(r.rootDisk().Path))
	return h, v, err
}

// rootDisk returns the instance's root disk.
func (r *Runner) rootDisk() state.Disk {
	for _, d := range r.disks(hypervisor.DiskRoot) {
		return d
	}
	return state.Disk{}
}

// hasOldRoot reports whether the old root disk exists, and its backing image too. An image is kept in the same pool as
// its overlays.
func hasOldRoot(ctx context.Context, r *Runner) (bool, error) {
	h, v, err := r.oldRootVolume(ctx)
	if err == nil && v.BackingPath != "" && path.Dir(v.BackingPath) == path.Clean(r.pool().Path) {
		_, err = h.GetVolume(ctx, r.pool(), path.Base(v.BackingPath))
	}
	if errors.Is(err, hypervisor.ErrNotFound) {
		return false, nil
	}
	return err == nil, err
}

func failRootMissing(_ context.Context, r *Runner) error {
	return fmt.Errorf("%w: %s on %s, or the image that it stands on, is missing: %s stays as it is",
		ErrInvalid, r.rootDisk().Path, r.hostName(r.inst.Host), r.inst.Address)
}

func isRootLargeEnough(ctx context.Context, r *Runner) (bool, error) {
	_, v, err := r.oldRootVolume(ctx)
	return err == nil && v.Bytes > r.rootDisk().Bytes-mib, err // Sizes are recorded in whole MiB.
}

func growRoot(ctx context.Context, r *Runner) error {
	h, v, err := r.oldRootVolume(ctx)
	if err != nil {
		return err
	}
	return h.ResizeVolume(ctx, r.pool(), v.Name, r.rootDisk().Bytes)
}
