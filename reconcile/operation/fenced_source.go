package operation

import (
	"cmp"
	"context"
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// endIfFenced ends an operation that would otherwise wait for a fenced host. It reports false if the operation has to
// run normally.
func (r *Runner) endIfFenced(ctx context.Context, seq Sequence) (Outcome, bool) {
	r.letIn(ctx)
	if r.giveUpSilentSource(ctx) {
		return Outcome{}, false
	}
	// A create that is past its final step is not undone, because its disks may hold the only copy of their data.
	irreversible := r.op.Action == state.Create && r.isPastFinalStep(seq.Steps) && r.isFenced(r.inst.Host)
	if irreversible || r.isOnFencedHost() {
		return r.endOnFencedHost(ctx, seq)
	}
	if o, ended := r.endGuestlessIfFenced(ctx, seq); ended {
		return o, ended
	}
	if o, ended := r.endIfSourceFenced(ctx); ended {
		return o, ended
	}
	return r.endIfDestFenced(ctx)
}

// endOnFencedHost ends an operation, or its undo, on a guest whose host is fenced and doesn't answer. The guest is off.
// The operation counts as complete if it is past its final step, and as undone otherwise.
func (r *Runner) endOnFencedHost(ctx context.Context, seq Sequence) (Outcome, bool) {
	_, err := r.findDomain(ctx, r.inst.Host, r.inst.Generation)
	switch {
	case err == nil || !isSilent(err), r.isSwitchInDoubt():
		return Outcome{}, false
	case r.isPastFinalStep(seq.Steps):
		if o, parked := r.parkUnlessShutOut(ctx, r.inst.Host); parked {
			return o, true
		}
		r.oldSideErr = err
		if err := deleteOldFiles(ctx, r); err != nil {
			return Outcome{End: Lost, Err: err}, true
		}
		return Outcome{End: Complete, Build: r.result(), Left: r.unusedCopies()}, true
	}
	return r.abandonOnFencedHost(ctx, err), true
}

// abandonOnFencedHost ends an operation without undoing anything on its host.
func (r *Runner) abandonOnFencedHost(ctx context.Context, cause error) Outcome {
	if o, parked := r.parkUnlessShutOut(ctx, r.inst.Host); parked {
		return o
	}
	err := fmt.Errorf("%s is marked as fenced: %w", r.hostName(r.inst.Host), cause)
	if r.op.Action.ExchangesDisks() && r.isCommitted("cut") {
		err = fmt.Errorf("%w; the guest keeps the disks that it had before, and lacks what it may have written to "+
			"others since: see `novaplan trash`", err)
	}
	return Outcome{End: Undone, Err: err, Left: r.strandedDisks(cmp.Or(r.op.To, r.inst.Host))}
}

// endIfSourceFenced ends a migration whose source is fenced and doesn't answer. No more data can come from there, so
// the destination decides the outcome. A guest that runs there, or was seen running there, has arrived. One that may
// have run there is frozen. Otherwise the destination is cleaned up and the instance stays recorded on the dead host.
//
// It reports false if the source answers or the migration no longer needs it.
func (r *Runner) endIfSourceFenced(ctx context.Context) (Outcome, bool) {
	if r.op.Action != state.Migrate || r.op.Kind.FromDead() || r.isCommitted("moved") {
		return Outcome{}, false
	}
	if !r.isFenced(r.op.From) {
		return Outcome{}, false
	}
	_, sourceErr := r.findDomain(ctx, r.op.From, r.inst.Generation)
	if sourceErr == nil || !isSilent(sourceErr) {
		return Outcome{}, false
	}
	if o, parked := r.parkUnlessShutOut(ctx, r.op.From); parked {
		return o, true
	}
	d, err := r.findDomain(ctx, r.op.To, r.inst.Generation+1)
	if err != nil {
		return Outcome{}, false
	}
	if r.isCommitted(stepLeaving) {
		return r.finishLeaving(ctx, d, sourceErr)
	}
	if d != nil && d.Stamp.Generation == r.inst.Generation+1 && r.op.Kind == state.Live &&
		(endStateOf(*d) == On || r.isCommitted(stepLanded)) {
		moved := r.migratedInstance()
		return Outcome{End: Complete, Build: r.result(), Moved: &moved}, true
	}
	if d != nil && d.Stamp.Generation == r.inst.Generation+1 && r.mayHaveLandedUnseen(d) {
		return r.freezeBesideFencedHost(r.op.To, r.op.From), true
	}
	cause := fmt.Errorf("%s died on the way: %w", r.hostName(r.op.From), sourceErr)
	if err := r.removeDomain(ctx, r.op.To, r.inst.Generation+1); err != nil {
		return Outcome{End: Parked, Err: err, Frozen: true, Revoking: true}, true
	}
	if err := deleteDestFiles(ctx, r); err != nil {
		return Outcome{End: Parked, Err: err, Frozen: true, Revoking: true}, true
	}
	return Outcome{End: Undone, Err: cause}, true
}

// finishLeaving completes a cold migration whose source was fenced during the final step. The source may have kept its
// definition and run the guest since, so only an operator can accept copies, by starting the guest on them.
func (r *Runner) finishLeaving(ctx context.Context, dest *hypervisor.Domain, sourceErr error) (Outcome, bool) {
	if dest == nil || dest.Stamp.Generation != r.inst.Generation+1 || !r.usesDestDisks(dest) {
		return Outcome{}, false
	}
	if !dest.Power.Active() && (r.inst.NeedsCopy() || !r.inst.TPM().IsZero()) {
		return r.freezeBesideFencedHost(r.op.To, r.op.From), true
	}
	err := r.stopRevoking(ctx)
	if err == nil {
		err = r.commitStep(ctx, state.StepMoved)
	}
	if err != nil {
		return Outcome{End: Parked, Err: err}, true
	}
	r.oldSideErr = sourceErr
	return r.rollForward(ctx, Sequence{Steps: coldSteps()}), true
}

// mayHaveLandedUnseen reports whether the domain at one end of a live migration leaves open which end has the newest
// disks. It is off, so the guest may have run at the destination while nobody could look.
func (r *Runner) mayHaveLandedUnseen(d *hypervisor.Domain) bool {
	return r.op.Kind == state.Live && r.inst.NeedsCopy() && len(r.attempts()) > 0 && endStateOf(*d) == Off
}

// freezeBesideFencedHost leaves the choice between two copies of the disks to the operator.
func (r *Runner) freezeBesideFencedHost(alive, fenced spec.Address) Outcome {
	err := fmt.Errorf("%w: %s is off on %s, and the fenced host %s may have newer disks of it: bring that host back, "+
		"or start the guest by hand on %[3]s to go on with the disks there",
		ErrFrozen, r.inst.Address, r.hostName(alive), r.hostName(fenced))
	return Outcome{End: Parked, Err: err, Frozen: true, Revoking: r.op.Phase == state.Revoking}
}

// isCreateOnDeadHost reports whether a create can't be undone because its host is fenced and doesn't answer. Nothing
// runs there. The files go to the trash, and any definition is removed when the host comes back.
func (r *Runner) isCreateOnDeadHost(ctx context.Context) bool {
	if r.op.Action != state.Create || !r.isFenced(r.op.To) {
		return false
	}
	_, err := r.findDomain(ctx, r.op.To, r.inst.Generation)
	return err != nil && isSilent(err)
}
