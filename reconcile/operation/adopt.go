package operation

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/operation/journal"
	"github.com/novaplan/novaplan/spec"
)

// adoptSteps stamp a guest that novaplan didn't make, and change nothing else about it. The record has the instance
// before the domain has the stamp, because a stamp that the record doesn't know stops every plan.
func adoptSteps() []Step {
	return []Step{
		{Name: "look", Does: "Check the host's claim, and that the domain's definition is the one that was planned.",
			Is: isStamped, Do: checkAsFound},
		{Name: "stamp", Does: "Write the stamp into the definition and the running domain.", Is: isStamped, Do: restamp,
			Undo: unstamp},
		{Name: "verify", Does: "Read the stamp back.", Is: isStamped, Do: func(_ context.Context, r *Runner) error {
			return fmt.Errorf("domain %s has lost its stamp again: something else manages it", r.inst.Domain)
		}},
	}
}

// adoptAgainSteps stamp an adopted guest whose stamp is gone. The record has it already, so nothing is undone.
func adoptAgainSteps() []Step {
	steps := adoptSteps()[1:]
	steps[0].Undo = nil
	return steps
}

// putStampBack stamps an adopted guest whose stamp was lost while an operation is being undone or can only be finished.
// A plan would do that too, but not before the operation has ended. A failure shows in the steps that follow.
func (r *Runner) putStampBack(ctx context.Context) {
	if r.inst == nil || r.inst.Found == nil || r.op.Action == state.Adopt || r.op.Action == state.Forget ||
		r.op.Action == state.Create || r.op.Kind.FromDead() {
		return
	}
	in, err := r.recordedInstance()
	if err != nil {
		return
	}
	h, d, err := r.readUnchecked(ctx, in.Host)
	// A definition that the source has after the move isn't ours, and may have newer disks than the copies.
	if r.op.Action == state.Migrate && (r.isCommitted(state.StepMoved) || errors.Is(err, hypervisor.ErrNotFound)) {
		h, d, err = r.readUnchecked(ctx, r.op.To)
		wasBrought := r.isCommitted("define") || r.isCommitted(journal.StepLanded) || r.isCommitted(state.StepMoved)
		if !wasBrought || slices.ContainsFunc(r.journal().DestDisks(), func(want state.Disk) bool {
			return !want.Borrowed && !slices.Contains(d.Disks, want.Path)
		}) {
			return
		}
		in = new(r.migratedInstance())
	}
	if err != nil || d.Stamp != nil && d.Stamp.Cluster != "" {
		return
	}
	stamp, err := r.stamp(in)
	if err == nil {
		err = h.SetStamp(ctx, in.UUID, stamp)
	}
	r.log.Warn("its domain has lost the stamp, and gets it back", "error", err)
}

// readUnchecked reads the domain on one of our hosts, whatever its stamp.
func (r *Runner) readUnchecked(ctx context.Context, host spec.Address) (hypervisor.Host, hypervisor.Domain, error) {
	h, err := r.claimedHost(ctx, host)
	if err != nil {
		return nil, hypervisor.Domain{}, err
	}
	d, err := h.GetDomain(ctx, r.inst.UUID)
	return h, d, err
}

// isStamped reports whether the domain has this instance's stamp. It fails if the domain is gone or has another's.
func isStamped(ctx context.Context, r *Runner) (bool, error) {
	h, err := r.claimedHost(ctx, r.inst.Host)
	if err != nil {
		return false, err
	}
	d, err := h.GetDomain(ctx, r.inst.UUID)
	if errors.Is(err, hypervisor.ErrNotFound) {
		return false, fmt.Errorf("%w: domain %s has left %s", ErrInvalid, r.inst.Domain, r.hostName(r.inst.Host))
	}
	if err != nil || d.Stamp == nil || d.Stamp.Cluster == "" {
		return false, err
	}
	err = r.guest().CheckStamp(d, r.inst.Generation, r.inst.Host)
	return err == nil, err
}

func checkAsFound(ctx context.Context, r *Runner) error {
	h, err := r.host(ctx, r.inst.Host)
	if err != nil {
		return err
	}
	found, err := h.InspectDomain(ctx, r.inst.UUID)
	if err == nil && found.Digest != r.inst.Found.Digest {
		return fmt.Errorf("%w: domain %s was changed after the plan, and is left alone; plan again",
			ErrInvalid, r.inst.Domain)
	}
	return err
}

// checkFoundDisks fails if an operation is about to copy, grow or trash the disks of an adopted guest, and these aren't
// the recorded ones. After an external snapshot, the recorded file would be yesterday's.
func (r *Runner) checkFoundDisks(ctx context.Context) error {
	if r.inst == nil || r.inst.Found == nil || r.journal().HasSteps() || r.op.Kind.FromDead() ||
		r.op.Action.IgnoresDisks() {
		return nil
	}
	d, err := r.findDomain(ctx, r.inst.Host, r.inst.Generation+1)
	// An earlier run of a revert may have defined the domain without committing that.
	if err != nil || d == nil || r.op.Kind == state.Rebuilt && r.usesReplacements(d) {
		return err
	}
	recorded, err := r.recordedInstance() // The working copy of a revert has the disks that are to come.
	if err != nil {
		return err
	}
	for _, file := range d.Disks {
		if !slices.ContainsFunc(recorded.Disks, func(known state.Disk) bool { return known.Path == file }) {
			return fmt.Errorf("%w: domain %s has the disk %s, which the plan didn't know: plan again; if only the "+
				"running guest has it, detach it or make it persistent", ErrInvalid, d.Name, file)
		}
	}
	for _, known := range recorded.OwnDisks() {
		if !known.Borrowed && !slices.Contains(d.Disks, known.Path) {
			return fmt.Errorf("%w: domain %s doesn't use the disk %s: plan again; if it gets the disk at its next "+
				"start, restart it first", ErrInvalid, d.Name, known.Path)
		}
	}
	return nil
}
