package operation

import (
	"context"
	"errors"
	"fmt"

	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// separateStorageStep proves that the source and destination pools are different storage. A pool that is mounted on
// several hosts but not declared shared looks local. Recreating the destination's disks, or deleting the source's after
// the migration, would then delete the guest's only disks.
func separateStorageStep() Step {
	return Step{
		Name: "apart", Does: "For a local pool, verify that source and destination do not mount the same storage.",
		Is: isStorageSeparate, Do: probeSeparateStorage, Undo: deleteDestFiles, Committed: true,
	}
}

// isStorageSeparate reports whether the probe can be skipped: the pool is declared shared, it was probed already, or
// the destination sees none of the source's files.
func isStorageSeparate(ctx context.Context, r *Runner) (bool, error) {
	// The files of an adopted guest keep their names, so the step "room" refuses what this one would find.
	if r.inst.Pool.Shared || r.inst.Found != nil || r.isCommitted("apart") {
		return true, nil
	}
	h, err := r.storageHost(ctx, r.op.To)
	if err != nil {
		return false, err
	}
	for _, d := range r.inst.OwnDisks() {
		_, err := r.journal().HomeRef(r.op.To, d).Get(ctx, h)
		if !errors.Is(err, hypervisor.ErrNotFound) {
			return false, err
		}
	}
	return true, nil
}

// probeSeparateStorage distinguishes leftovers of an earlier migration from the guest's own files: a file created at
// the destination must not appear at the source. Network storage may show a new file late, so files that look identical
// on both hosts also count as the same storage.
func probeSeparateStorage(ctx context.Context, r *Runner) error {
	dest, err := r.storageHost(ctx, r.op.To)
	if err != nil {
		return err
	}
	source, err := r.storageHost(ctx, r.op.From)
	if err != nil {
		return err
	}
	if err := r.checkFilesDiffer(ctx, source, dest); err != nil {
		return err
	}
	// The probe needs a new name: a late call may still create or delete that of an earlier attempt.
	if err := r.beginAttempt(ctx); err != nil {
		return err
	}
	probe := r.journal().InPool(r.op.To, r.journal().ProbeName(r.lastAttempt()))
	if err := r.createEmpty(ctx, probe, disk.FileFormat, 512); err != nil {
		return err
	}
	_, err = r.journal().InPool(r.op.From, probe.Name).Get(ctx, source)
	if err == nil {
		return errors.Join(r.sameStorageError(), r.deleteFile(ctx, probe))
	}
	if !errors.Is(err, hypervisor.ErrNotFound) {
		return err
	}
	return r.deleteFile(ctx, probe)
}

// checkFilesDiffer fails if a file at the destination is indistinguishable from the source's.
func (r *Runner) checkFilesDiffer(ctx context.Context, source, dest hypervisor.Host) error {
	for _, d := range r.inst.OwnDisks() {
		there, err := r.journal().HomeRef(r.op.To, d).Get(ctx, dest)
		if errors.Is(err, hypervisor.ErrNotFound) {
			continue
		}
		if err != nil {
			return err
		}
		here, err := r.journal().HomeRef(r.op.From, d).Get(ctx, source)
		if err != nil {
			return err
		}
		if here == there && d.Role != string(hypervisor.DiskConfig) {
			return r.sameStorageError()
		}
	}
	return nil
}

func (r *Runner) sameStorageError() error {
	return fmt.Errorf("%w: %s and %s see the same files in %s: if that is one storage, "+
		"set shared = true on its pool; if not, remove the copies on %s",
		ErrInvalid, r.hostName(r.op.From), r.hostName(r.op.To), r.inst.Pool.Path, r.hostName(r.op.To))
}
