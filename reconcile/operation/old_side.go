package operation

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/disk/newest"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/operation/journal"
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
		return r.settleOrAdvise(ctx, cause)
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
		return r.isLoneCopyComplete(ctx, r.journal().LatestCopy(0))
	}
	s := r.observeMigration(ctx)
	if s.Old.Found != nil || isAnyOf(s.Old.Err, ErrForeign, ErrAhead) || s.New.Err != nil || r.begun[repairingDrive] {
		return false
	}
	// The guest has run at the destination, or this run has just seen the source.
	isSure := !s.Old.Revived && s.New.Found != nil && (r.op.Kind == state.Live || !r.resumed)
	return s.Judge() == newest.New || s.assumingSourceOff().Judge() == newest.New && (isSure ||
		isSilent(s.Old.Err) && planner.WrittenOff(r.env.Record.State(), r.op.From) && r.shutOut(ctx, r.op.From) == nil)
}

// settleOrAdvise explains why a migration can't do without its source. That has been used again, or can't be read.
func (r *Runner) settleOrAdvise(ctx context.Context, cause error) error {
	if !r.hasLeftSource() || r.op.Action != state.Migrate {
		return cause
	}
	s := r.observeMigration(ctx)
	if isSilent(s.Old.Err) && planner.WrittenOff(r.env.Record.State(), r.op.From) {
		s = s.assumingSourceOff()
	}
	if err := r.settle(ctx, s); errors.Is(err, ErrFrozen) {
		return err
	}
	if s.Old.Err == nil || s.New.Err != nil {
		return cause
	}
	return withRemedy(ReviveHost, fmt.Errorf("%w; %s may have been started on %s since it moved: mend or fence that "+
		"host, or run `novaplan takeover -host-gone %[3]s` if it is off for good",
		cause, r.inst.Address, r.hostName(r.op.From)))
}

// settleOnDest observes a migration that is past its final step, and calls settle.
func settleOnDest(ctx context.Context, r *Runner) error {
	if !r.hasLeftSource() {
		return nil
	}
	return r.settle(ctx, r.observeMigration(ctx))
}

// settle commits any sign that the guest has run at the source since it moved, and freezes it unless the destination's
// disks count.
func (r *Runner) settle(ctx context.Context, s Sides) error {
	if s.Old.IsInUse() || s.Old.Written == newest.Yes || s.Old.Found != nil && s.Old.Written == newest.Maybe ||
		isAnyOf(s.Old.Err, ErrForeign, ErrAhead) {
		if err := r.commitOnce(ctx, journal.StepRanAtSource); err != nil {
			return err
		}
	}
	if s.err() == nil && s.AllowsSwitch() {
		return nil
	}
	return r.freezeError(s)
}

// isGivenUp reports whether a host is the source of a move that goes on without it.
func (r *Runner) isGivenUp(host spec.Address) bool {
	return r.oldSideErr != nil && host == r.op.From && r.hasLeftSource()
}

// deleteOldFiles deletes the files of the old side that the end of the operation doesn't move to the trash: a
// migration's copied disks, or a replaced config drive. They go to the trash too if the old side is given up.
func deleteOldFiles(ctx context.Context, r *Runner) error {
	st, after := r.env.Record.State(), r.result()
	before, ok := r.instanceIn(st)
	if !ok {
		return nil
	}
	old := slices.Clone(before.Disks)
	if r.op.Action == state.MoveDisks && r.oldSideErr != nil { // A copy of the config drive may have stayed unused.
		old = append(old, r.strandedDisks(r.inst.Host)...)
	}
	old = slices.DeleteFunc(old, func(d state.Disk) bool {
		if r.op.Action == state.Migrate {
			return !r.journal().IsCopied(d) || d.IsVolume() || st.TrashesAtSource(&r.op, r.inst, d)
		}
		return d.Role != string(hypervisor.DiskConfig) || after == nil || r.op.Recovery.Relocates(d) ||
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
