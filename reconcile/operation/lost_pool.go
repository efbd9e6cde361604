package operation

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// relocatedRef refers to the file that an attempt makes for disk i in its new pool.
func (j *Journal) relocatedRef(i int, token string) disk.Ref {
	d := j.inst.Disks[i]
	named := state.NamedDisk{Name: d.Role, Disk: d}
	for _, data := range j.inst.BackedUpDisks() {
		if data.Index == i {
			named = data
		}
	}
	return disk.Named(j.inst.Host, disk.HostPool(j.inst.PoolOf(d)), j.restoredName(named, token, d.Format))
}

// withRelocatedFiles adds the files that remakeRelocated may have made to those of an attempt.
func (j *Journal) withRelocatedFiles(files []File, token string, stage Stage) []File {
	if !j.op.Recovery.LeavesPool() {
		return files
	}
	for i, d := range j.inst.Disks {
		if at := j.relocatedRef(i, token); !d.Borrowed &&
			!slices.ContainsFunc(files, func(f File) bool { return f.Ref == at }) {
			files = append(files, newFile(at, d, stage, startsBlank))
		}
	}
	return files
}

// remakeRelocated makes the disks that leave a lost pool and haven't been replaced: swap, the config drive, and those
// that the plan shows as empty.
func (r *Runner) remakeRelocated(ctx context.Context) error {
	for i, d := range r.inst.Disks {
		if !r.op.Recovery.Relocates(d) {
			continue
		}
		at := r.relocatedRef(i, r.lastAttempt())
		r.inst.Disks[i].Path = at.Path()
		err := r.createDisk(ctx, content{at, d.Format}, d.Bytes, Image{})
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
