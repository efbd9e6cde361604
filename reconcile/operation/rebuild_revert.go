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
		{Name: "disk",
			Does: "Check that the previous root disk and its backing image are intact. The guest keeps running.",
			Is:   hasOldRoot, Do: failRootMissing},
		wasOnStep(),
		{Name: "shutdown", Does: "Press the ACPI power button repeatedly until the guest is off or times out.",
			Is: wasStopped, Do: func(ctx context.Context, r *Runner) error { return r.shutdown(ctx) }},
		{Name: "cut", Does: "Cut the power if the guest is still on, and record that it stopped.", Is: wasStopped,
			Do: forceOff, Committed: true},
		{Name: "grow", Does: "Grow the previous disk if the current one is larger.",
			Is: isRootLargeEnough, Do: growRoot},
		{Name: "define", Does: "Define the domain with the previous root disk.", Is: isDefined,
			Do: defineDomain, Undo: defineAsBefore, Committed: true},
		{Name: "start", Does: "Verify leadership and start the guest if it was running.", Is: isRestartedOnReplacements,
			Do: startGuest},
		{Name: "booted",
			Does: "Verify that the guest runs on that disk. The replaced disk goes to the trash.",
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
