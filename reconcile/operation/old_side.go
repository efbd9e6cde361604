package operation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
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
	if r.oldSideErr != nil || ctx.Err() != nil || isAnyOf(cause, ErrFrozen, ErrAhead, ErrLost, ErrAborted) {
		return cause
	}
	mayGiveUp := s.Tidies && !isSilent(cause) // A silent host is the new side too.
	if r.hasLeftSource() {
		mayGiveUp = r.canDoWithoutSource(ctx)
	}
	if !mayGiveUp {
		return r.adviseOnSource(ctx, cause)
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

// canDoWithoutSource reports whether the destination has what was moved, and going on can't double the guest or put it
// on outdated disks. The final step has seen the source without a domain, but a late definition can bring one back.
func (r *Runner) canDoWithoutSource(ctx context.Context) bool {
	if r.op.Action == state.MoveDisks {
		return r.isLoneCopyComplete(ctx, r.latestCopy(0))
	}
	source, sourceErr := r.findSourceDomain(ctx)
	if sourceErr == nil && source == nil {
		sourceErr = r.checkSourceUnused(ctx)
	}
	if source != nil || isAnyOf(sourceErr, ErrForeign, ErrAhead, ErrFrozen) || r.begun[repairingDrive] {
		return false
	}
	dest, err := r.findDomain(ctx, r.op.To, r.inst.Generation+1)
	runs := dest != nil && dest.Power.Active()
	switch wasUsed := r.isCommitted(stepRanAtSource); {
	case err != nil, wasUsed && !runs: // Only an operator can choose the destination's disks, by starting the guest.
		return false
	case !wasUsed && dest != nil && (runs || r.op.Kind == state.Live || !r.resumed):
		return true // The guest has run at the destination, or this run has just seen the source.
	}
	return sourceErr == nil ||
		isSilent(sourceErr) && planner.WrittenOff(r.env.Record.State(), r.op.From) && r.shutOut(ctx, r.op.From) == nil
}

// adviseOnSource adds the ways out to the error of a migration that waits because its source can't be read.
func (r *Runner) adviseOnSource(ctx context.Context, cause error) error {
	if !r.hasLeftSource() || r.op.Kind != state.Cold {
		return cause
	}
	if dest, _ := r.findDomain(ctx, r.op.To, r.inst.Generation+1); dest == nil || dest.Power.Active() {
		return cause
	}
	if err := r.checkSourceUnused(ctx); err == nil || errors.Is(err, ErrFrozen) {
		return cmp.Or(err, cause)
	}
	return withRemedy(ReviveHost, fmt.Errorf("%w; %s may have been started on %s since it moved: mend or fence that "+
		"host, or run `novaplan takeover -host-gone %[3]s` if it is off for good; if you know that the guest hasn't "+
		"run there, `virsh start %[4]s` on %[5]s ends the wait too",
		cause, r.inst.Address, r.hostName(r.op.From), r.inst.Domain, r.hostName(r.op.To)))
}

func isAnyOf(err error, targets ...error) bool {
	return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
}

// findSourceDomain returns the domain at a migration's source. If somebody has defined or started one there after the
// move, it commits that, because the source may fall silent next.
func (r *Runner) findSourceDomain(ctx context.Context) (*hypervisor.Domain, error) {
	d, err := r.findDomain(ctx, r.op.From, r.inst.Generation)
	inUse := d != nil && d.Power.Active() || errors.Is(err, ErrForeign) || errors.Is(err, ErrAhead)
	if inUse && r.hasLeftSource() {
		err = errors.Join(err, r.commitFact(ctx, stepRanAtSource))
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
		old = append(old, r.strandedDisks(r.inst.Host)...)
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
		at, v := r.refOf(r.inst.Host, d), hypervisor.Volume{Format: d.Format, Bytes: d.Bytes}
		if slices.Contains(r.deleted, at) {
			continue
		}
		if err := r.commitTrash(ctx, at, v, why); err != nil {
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
