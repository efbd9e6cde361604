package operation

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk/newest"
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
	if o, ended := r.endIfSourceFenced(ctx, seq); ended {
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
			"others since: see `novaplan trash list`", err)
	}
	return Outcome{End: Undone, Err: err, Left: r.strandedDisks(cmp.Or(r.op.To, r.inst.Host))}
}

// endIfSourceFenced ends a migration whose source is fenced and doesn't answer. No more data can come from there, so
// the destination decides the outcome. A guest that runs there, or was seen running there, has arrived. One that may
// have run there is frozen. Otherwise the destination is cleaned up and the instance stays recorded on the dead host.
//
// It reports false if the source answers or the migration no longer needs it.
func (r *Runner) endIfSourceFenced(ctx context.Context, seq Sequence) (Outcome, bool) {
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
	s := r.observeMigration(ctx, r.op.From)
	switch hasArrived := s.Judge() == newest.New; {
	case s.New.Err != nil:
		return Outcome{}, false
	case hasArrived && s.New.Found != nil && s.New.Found.Stamp.Generation == r.inst.Generation+1:
		return r.finishWithoutSource(ctx, seq, sourceErr), true
	case s.isUndecided(), hasArrived && r.inst.NeedsCopy(),
		r.isCommitted(stepLeaving) && s.Old.Written != newest.No: // The copies may be all that is left of the guest.
		return r.frozenOutcome(s), true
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

// finishWithoutSource completes a migration whose source was fenced before the final step was committed.
func (r *Runner) finishWithoutSource(ctx context.Context, seq Sequence, sourceErr error) Outcome {
	err := r.stopRevoking(ctx)
	// An older record ends it as revoked. A move onto a replica still has layers to merge.
	if r.op.Kind == state.Live && !r.op.OntoReplica && (err == nil || errors.Is(err, ErrFrozen)) {
		moved := r.migratedInstance()
		return Outcome{End: Complete, Build: r.result(), Moved: &moved}
	}
	if err == nil {
		err = r.commitStep(ctx, state.StepMoved)
	}
	if err != nil {
		return Outcome{End: Parked, Err: err}
	}
	r.oldSideErr = sourceErr
	return r.rollForward(ctx, seq)
}

// frozenOutcome leaves the choice between two copies of the disks to the operator.
func (r *Runner) frozenOutcome(s Sides) Outcome {
	return Outcome{End: Parked, Err: r.freezeError(s), Frozen: true, Revoking: r.op.Phase == state.Revoking}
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
