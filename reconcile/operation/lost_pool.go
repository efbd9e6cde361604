package operation

import (
	"context"
	"errors"
	"fmt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// remakeRelocated makes the disks that leave a lost pool and haven't been replaced: swap, the config drive, and those
// that the plan shows as empty.
func (r *Runner) remakeRelocated(ctx context.Context) error {
	for i, d := range r.inst.Disks {
		if !r.op.Recovery.Relocates(d) {
			continue
		}
		at := r.journal().RelocatedRef(i, r.lastAttempt())
		r.inst.Disks[i].Path = at.Path()
		err := r.createDisk(ctx, at, d.Format, d.Bytes, Image{})
		if err == nil && d.Role == string(hypervisor.DiskConfig) {
			err = rewriteConfigDrive(ctx, r)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// advisingOtherPool wraps a step that makes the files of a restore or rebuild, and adds the way out of a faulty pool.
func advisingOtherPool(do func(context.Context, *Runner) error) func(context.Context, *Runner) error {
	return func(ctx context.Context, r *Runner) error {
		err := do(ctx, r)
		if _, isFaulty := errors.AsType[*hypervisor.PoolError](err); isFaulty {
			return fmt.Errorf("%w; if it is lost for good, name another pool in the blocks of the instance and its "+
				"volumes, remove the pool's block, apply, and repeat this command", err)
		}
		return err
	}
}
