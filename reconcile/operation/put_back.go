package operation

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/operation/journal"
	"github.com/novaplan/novaplan/spec"
)

// putBackSteps make the files again that a guest needs to start, and that hold none of its data. They keep their
// paths, so there is nothing to undo. A running guest goes on with the deleted files that it has open.
func putBackSteps() []Step {
	return []Step{
		checkDomainStep(),
		{Name: "files", Does: "Create the config drive and the swap, if they are gone.", Do: putBlankFilesBack},
		{Name: "image", Does: "Upload each image that is gone, under the name that its overlay has for it.",
			Do: func(ctx context.Context, r *Runner) error { return r.putImagesBack(ctx, r.inst) }},
	}
}

func putBlankFilesBack(ctx context.Context, r *Runner) error {
	for _, d := range r.journal().Disks(hypervisor.DiskConfig, hypervisor.DiskSwap) {
		if !r.inst.PoolOf(d).Traits().Files {
			continue
		}
		if err := r.remakeIfLost(ctx, d); err != nil {
			return err
		}
		if d.Role == string(hypervisor.DiskConfig) && r.isCommitted(stepBlankingPrefix+d.Path) {
			if err := rewriteConfigDrive(ctx, r); err != nil {
				return err
			}
		}
	}
	return nil
}

// putImagesBackForStart keeps a guest from booting on an image that is gone or half put back. Not every start follows
// a look at the pool: an evacuation doesn't, and a disk in the trash isn't looked at.
func (r *Runner) putImagesBackForStart(ctx context.Context, host spec.Address) error {
	inst := r.inst
	switch {
	case r.op.Action == state.Create && r.op.Kind != state.Undelete:
		return nil
	case host != inst.Host && r.isBeingUndone():
		return nil
	case host != inst.Host:
		inst = new(r.migratedInstance())
	}
	return r.putImagesBack(ctx, inst)
}

func (r *Runner) isBeingUndone() bool {
	return r.journal().UndoCause() != nil || r.op.Phase == state.Revoking
}

// stepPuttingBack is committed before another action than PutBack puts an image back for a start.
const stepPuttingBack = "putting an image back"

// putImagesBack puts back the cached images that the disks of inst stand on, where they aren't intact.
func (r *Runner) putImagesBack(ctx context.Context, inst *state.Instance) error {
	for d, at := range disk.OverlaysOf(inst) {
		// The pool's last scan is enough to show that all is well.
		base, err := r.access().FindLostImage(hypervisor.WithMaxAge(ctx, time.Hour), at)
		if base.Name != "" {
			base, err = r.access().FindLostImage(ctx, at)
		} else if hypervisor.IsPoolSilent(err) && mayBeHalfPutBack(r.env.Record.State(), at) {
			return fmt.Errorf("an image in %s may be only partly put back, which can't be checked now: %w", at.Pool.Path, err)
		} else if r.op.Action != state.PutBack && (!isUnanswered(err) || hypervisor.FailedSubdriver(err) != "") {
			continue // QEMU needs neither a pool nor libvirt's storage driver, and says itself what it lacks.
		} else if r.isBeingUndone() && !mayBeHalfPutBack(r.env.Record.State(), at) {
			continue // The guest ran on it, and an undo waits for no pool.
		}
		if base.Name != "" && r.op.Action != state.PutBack && !r.isBeingUndone() {
			err = r.commitOnce(ctx, stepPuttingBack)
		}
		if base.Name != "" && err == nil {
			err = r.access().PutImageBack(ctx, inst, d, base)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// mayBeHalfPutBack reports whether the record knows of an unfinished attempt to put back an image beside an overlay.
// QEMU wouldn't notice that such an image is incomplete.
func mayBeHalfPutBack(st state.State, overlay disk.Ref) bool {
	for _, op := range st.Operations.All() {
		hasTried := op.Action == state.PutBack || journal.Journal{Op: op}.IsCommitted(stepPuttingBack)
		if !hasTried || op.Phase == state.Done || op.Phase == state.Pending {
			continue
		}
		in, ok := st.Instances.Get(string(op.Instance))
		if ok && (in.Host == overlay.Host || op.To == overlay.Host || overlay.Pool.Shared) &&
			slices.ContainsFunc(in.Disks, func(d state.Disk) bool { return in.PoolOf(d).Dir() == overlay.Pool.Path }) {
			return true
		}
	}
	return false
}
