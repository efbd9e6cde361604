package operation

import (
	"context"
	"errors"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// The old side of an operation is the host that it leaves and the files that it replaces. After the final step, the old
// side never holds the operation open: a step that fails is repeated without it, and its files go to the trash.

// tryWithoutOldSide repeats a step that has failed with cause, if the old side may be to blame and can be given up.
func (r *Runner) tryWithoutOldSide(ctx context.Context, s Step, cause error) error {
	for _, other := range []error{ErrFrozen, ErrAhead, ErrLost, ErrAborted} {
		if errors.Is(cause, other) {
			return cause
		}
	}
	if r.oldSideErr != nil || ctx.Err() != nil {
		return cause
	}
	mayGiveUp := s.Tidies && !isSilent(cause) // A silent host is the new side too.
	if r.hasLeftSource() {
		mayGiveUp = r.canDoWithoutSource(ctx)
	}
	if !mayGiveUp {
		return cause
	}
	r.oldSideErr = cause
	return r.tryStep(ctx, s)
}

// giveUpSilentSource keeps a resumed run from waiting for a host that it has left, and reports whether it did.
func (r *Runner) giveUpSilentSource(ctx context.Context) bool {
	if !r.hasLeftSource() {
		return false
	}
	if _, err := r.findDomain(ctx, r.op.From, r.inst.Generation); isSilent(err) && r.canDoWithoutSource(ctx) {
		r.oldSideErr = err
	}
	return r.oldSideErr != nil
}

// hasLeftSource reports whether a move to another host is past its final step.
func (r *Runner) hasLeftSource() bool {
	if r.op.Action == state.MoveDisks {
		return r.op.Instance == "" && r.op.To != "" && r.op.To != r.op.From && r.isCommitted(stepDecided)
	}
	return r.op.Action == state.Migrate && !r.op.Kind.FromDead() && r.isCommitted(state.StepMoved)
}

// canDoWithoutSource reports whether the destination has what was moved, and nothing suggests that the source is in use.
// The final step has seen the source without a domain, so a source that is only cut off has nothing to start.
func (r *Runner) canDoWithoutSource(ctx context.Context) bool {
	if r.op.Action == state.MoveDisks {
		return r.isLoneCopyComplete(ctx, r.latestCopy(0))
	}
	source, sourceErr := r.findSourceDomain(ctx)
	if source != nil || errors.Is(sourceErr, ErrForeign) || errors.Is(sourceErr, ErrAhead) {
		return false
	}
	dest, err := r.findDomain(ctx, r.op.To, r.inst.Generation+1)
	switch {
	case err != nil, dest == nil, r.begun[repairingDrive]:
		return false
	case r.isCommitted(stepRanAtSource): // Only an operator can choose the destination's disks, by starting the guest.
		return dest.Power.Active() && (sourceErr == nil ||
			isSilent(sourceErr) && planner.WrittenOff(r.env.Record.State(), r.op.From) && r.shutOut(ctx, r.op.From) == nil)
	}
	return true
}

// findSourceDomain returns the domain at a migration's source. If somebody has defined or started one there after the
// move, it commits that, because the source may fall silent next.
func (r *Runner) findSourceDomain(ctx context.Context) (*hypervisor.Domain, error) {
	d, err := r.findDomain(ctx, r.op.From, r.inst.Generation)
	inUse := d != nil && d.Power.Active() || errors.Is(err, ErrForeign) || errors.Is(err, ErrAhead)
	if inUse && r.hasLeftSource() && r.op.Phase != state.Revoking {
		err = errors.Join(err, r.commitOnce(ctx, stepRanAtSource))
	}
	return d, err
}

// isGivenUp reports whether a host is the source of a move that goes on without it.
func (r *Runner) isGivenUp(host spec.Address) bool {
	return r.oldSideErr != nil && host == r.op.From && r.hasLeftSource()
}

// deleteOldFiles deletes the files of the old side that the end of the operation doesn't move to the trash: a
// migration's copied disks, or a replaced config drive. They go to the trash too if the old side is given up.
func deleteOldFiles(ctx context.Context, r *Runner) error {
	st, after := r.env.Record.State(), r.result()
	before, ok := st.Instances.Get(string(r.op.Instance))
	if !ok {
		return nil
	}
	old := slices.Clone(before.Disks)
	if r.op.Action == state.MoveDisks && r.oldSideErr != nil { // A copy of the config drive may have stayed unused.
		old = append(old, r.leftoverFiles()...)
	}
	old = slices.DeleteFunc(old, func(d state.Disk) bool {
		if r.op.Action == state.Migrate {
			return !r.isCopied(d) || d.IsVolume() || st.TrashesAtSource(&r.op, r.inst, d)
		}
		return d.Role != string(hypervisor.DiskConfig) || after == nil ||
			slices.ContainsFunc(after.Disks, func(now state.Disk) bool { return now.Path == d.Path })
	})
	if r.oldSideErr == nil {
		return r.deleteDisks(ctx, r.inst.Host, old)
	}
	why := "it can't be deleted now: " + r.oldSideErr.Error()
	for _, d := range old {
		v := hypervisor.Volume{Format: d.Format, Bytes: d.Bytes}
		if err := r.commitTrash(ctx, r.refOf(r.inst.Host, d), v, why); err != nil {
			return err
		}
	}
	return nil
}

// deleteOldLabel deletes the label of a file that goes to the trash. Housekeeping does that if the old side is given up.
func (r *Runner) deleteOldLabel(ctx context.Context, old disk.Ref) error {
	if r.oldSideErr != nil {
		return nil
	}
	h, err := r.storageHostFor(ctx, old.Host, old.Pool)
	if err != nil {
		return err
	}
	return disk.DropLabels(ctx, h, old.Pool, old.Name)
}
