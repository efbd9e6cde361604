package operation

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/internal/mutant"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hostwork"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/operation/journal"
)

// End is how a run of an operation ended.
type End string

// The ways in which a run can end.
const (
	Complete    End = "complete" // every step is done
	Undone      End = "undone"   // the operation failed and was undone on all hosts
	MovedButOff End = "grounded" // a cold migration moved the guest, but the destination refuses to start it
	Parked      End = "parked"   // a host's state is unknown; the operation is retried later
	Lost        End = "lost"     // this process no longer leads
)

// Outcome is the result of a run. The caller commits it; the run has committed only steps.
type Outcome struct {
	End      End
	Err      error               // why the operation is not complete
	Build    *state.Instance     // the instance to record after a complete run; may be nil
	Snapshot *state.DiskSnapshot // the snapshot that was taken
	Images   []state.DiskImage   // the images of a shelved instance's disks
	Cached   *state.CachedImage  // the image that was precached
	// Replica is the disks that a migration onto a replica has left, if they are the new replica.
	Replica *state.ReplicaCopy
	// Moved is the instance at its new host, if a migration completed despite an undo or a dead host.
	Moved *state.Instance
	// Left lists the files that an undone operation may have left on a dead host, or the copies that a
	// complete move between pools gave up.
	Left []state.Disk
	// TryOtherHost means that the operation might succeed on another host.
	TryOtherHost bool
	// Frozen means that the guest's location is unknown, or that its record is out of date.
	Frozen bool
	// Revoking means that the operation still has to be undone.
	Revoking bool
}

// Run executes the operation's steps. It commits steps but never the operation's end, because only the caller knows
// whether there is another host to try.
func (r *Runner) Run(ctx context.Context) (outcome Outcome) {
	defer r.adviseOnFencedDest(&outcome)
	seq, err := sequenceOf(r.op)
	if err != nil {
		return Outcome{End: Undone, Err: err}
	}
	defer r.leaveUploadLine()
	if r.op.IsReleased() {
		return r.resumeReleased(ctx, seq)
	}
	if !seq.SkipsChecks {
		r.access().TakeFromMerges(ctx, &r.op, !r.journal().HasSteps())
	}
	if r.inst != nil && !seq.SkipsChecks {
		r.env.Rounds.TakeGuest(ctx, *r.guest(), &r.op)
	}
	if o, ended := r.endIfFenced(ctx, seq); ended {
		return o
	}
	if r.journal().UndoCause() != nil || r.isPastFinalStep(seq.Steps) {
		r.putStampBack(ctx)
	}
	if cause := r.journal().UndoCause(); cause != nil {
		r.resumed = true
		o := r.undo(ctx, seq, seq.Steps, cause)
		o.TryOtherHost = false // Only the text of the original error was kept.
		return o
	}
	r.transfers().CleanUp(ctx)
	if err := r.runAbortable(ctx, seq, r.checkBeforeSteps); err != nil {
		return r.handleFailure(ctx, seq, 0, err)
	}
	return r.runSteps(ctx, seq)
}

func (r *Runner) runSteps(ctx context.Context, seq Sequence) Outcome {
	for i, step := range seq.Steps {
		r.watchesDisks = r.reliesOnRecordedDisks(seq)
		err := r.runAbortable(ctx, seq, func(ctx context.Context) error { return r.runStep(ctx, step) })
		r.watchesDisks = false
		if err != nil {
			return r.handleFailure(ctx, seq, i+1, wrapStepError(step.Name, err))
		}
	}
	r.saveFirmwareAtEnd(ctx)
	r.restartIfWithdrawn(ctx)
	return r.complete(Outcome{Build: r.result(), Snapshot: r.snapshot, Images: r.images, Cached: r.cached})
}

func (r *Runner) checkBeforeSteps(ctx context.Context) error {
	if r.rules().SkipsChecks {
		return nil
	}
	checks := []func(context.Context) error{r.checkNotStray, r.checkStillOff, r.mergeLeftLayers}
	if !r.resumed {
		checks = append(checks, r.checkFoundDisks)
	}
	salvage := func(ctx context.Context) error { return r.firmware().SalvageAtDest(ctx) }
	for _, check := range append(checks, salvage, r.checkMayShutDown, r.checkCanStartAgain, r.checkVerdict) {
		if err := r.retryUnanswered(ctx, func() error { return check(ctx) }); err != nil {
			return err
		}
	}
	return nil
}

// complete sets the End of a run that went through all steps.
func (r *Runner) complete(o Outcome) Outcome {
	o.End, o.Replica = Complete, r.leftReplica
	if r.startErr != nil {
		o.End, o.Err = MovedButOff, wrapStepError("start", r.startErr)
	}
	return o
}

// wrapStepError prefixes err with the step's name, unless it already begins with that word, as in "image linux: ...".
func wrapStepError(name string, err error) error {
	if strings.HasPrefix(err.Error(), name+" ") || errors.As(err, new(abortError)) ||
		errors.As(err, new(unreadyError)) || errors.As(err, new(stillOnError)) {
		return err
	}
	return fmt.Errorf("%s: %w", name, err)
}

// Revoke undoes a revoking operation, however far it got.
func (r *Runner) Revoke(ctx context.Context) (outcome Outcome) {
	defer r.adviseOnFencedDest(&outcome)
	cause := errors.New(RevokeReason(&r.op))
	seq, err := sequenceOf(r.op)
	if err != nil {
		return Outcome{End: Undone, Err: err}
	}
	if r.op.IsReleased() {
		return r.failReleased(ctx, cause)
	}
	if o, ended := r.endIfFenced(ctx, seq); ended {
		return o
	}
	r.resumed = true
	r.putStampBack(ctx)
	return r.undo(ctx, seq, seq.Steps, cause)
}

// runStep executes one step, retrying while a host doesn't answer, and commits it if it is marked Committed.
func (r *Runner) runStep(ctx context.Context, s Step) error {
	r.report(planner.Progress{Step: s.Name})
	r.trace(s.Name, Before)
	err := r.retryUnanswered(ctx, func() error { return r.tryStep(ctx, s) })
	if err != nil {
		err = r.tryWithoutOldSide(ctx, s, err)
	}
	if err != nil {
		return err
	}
	if s.Committed && !r.isCommitted(s.Name) && r.op.Phase != state.Revoking {
		if err := r.commitStep(ctx, s.Name); err != nil {
			return err
		}
	}
	r.log.Debug("step done", "step", s.Name)
	r.trace(s.Name, After)
	return ctx.Err()
}

// tryStep checks whether the step's effect is present, and calls its Do if not.
func (r *Runner) tryStep(ctx context.Context, s Step) error {
	if r.isAborted() {
		return ErrAborted
	}
	r.base.DoubtClaims()
	if s.Is == nil && s.Committed && r.isCommitted(s.Name) {
		r.begun[s.Name] = true
		return nil
	}
	if s.Record != nil {
		if err := s.Record(ctx, r); err != nil {
			return err
		}
	}
	if s.Is != nil {
		is, err := s.Is(ctx, r)
		if err != nil {
			return err
		}
		if is {
			r.begun[s.Name] = true
			return nil
		}
	}
	if err := r.base.CheckLeader(); err != nil {
		return err
	}
	err := s.Do(ctx, r)
	r.standing = nil
	refused := errors.Is(err, ErrForeign) || errors.Is(err, ErrAhead) ||
		s.Name == "define" && errors.Is(err, hostwork.ErrOtherDisks)
	if !refused { // Any other error may have left an effect.
		r.begun[s.Name] = true
	}
	return err
}

// retryUnanswered repeats f while a host doesn't answer, until Times.Patience has passed or one of the hosts is fenced.
// The first attempt that outlasts that time by itself renews it, so that long work gets its retries too.
func (r *Runner) retryUnanswered(ctx context.Context, f func() error) error {
	const first, longest = 200 * time.Millisecond, 5 * time.Second
	deadline, renewed := time.Now().Add(r.times.Patience), false
	for try := 1; ; try++ {
		began := time.Now()
		err := f()
		r.hadDevicesOpen = r.hadDevicesOpen && !isSilent(err) // The host may be rebooting.
		if !renewed && time.Since(began) > r.times.Patience {
			deadline, renewed = time.Now().Add(r.times.Patience), true
		}
		if err == nil || ctx.Err() != nil || !isUnanswered(err) || errors.Is(err, ErrFrozen) ||
			errors.Is(err, errOverdue) || time.Now().After(deadline) || r.wasFencedSinceStart() {
			return err
		}
		pause := loop.Delay(try, first, longest)
		r.log.Info("asking again", "error", err, "in", pause)
		if err := r.access().Wait(ctx, pause); err != nil {
			return err
		}
	}
}

// commitStep commits that a step is done.
func (r *Runner) commitStep(ctx context.Context, step string) error {
	cmd := &state.Step{Operation: r.op.ID, Epoch: r.op.Epoch, Step: step}
	if r.rules().CommitsBuild {
		cmd.Build = r.inst
	}
	if err := r.commit(ctx, state.Command{Step: cmd}); err != nil {
		return err
	}
	r.journal().AddStep(step)
	return nil
}

// handleFailure decides the outcome after the nth step has failed, and undoes the operation if possible.
func (r *Runner) handleFailure(ctx context.Context, seq Sequence, n int, cause error) Outcome {
	reached := seq.Steps[:n]
	if r.resumed { // An earlier run may have got further.
		reached = seq.Steps
	}
	switch {
	case ctx.Err() != nil:
		return Outcome{End: Lost, Err: cause}
	case errors.Is(cause, ErrLost):
		return Outcome{End: Lost, Err: cause}
	case r.op.IsReleased():
		return r.failReleased(ctx, cause)
	case errors.Is(cause, ErrAhead) && r.keepsInstanceOnFailure() && !r.mayHaveChangedHost(reached):
		cause = fmt.Errorf("%w; the guest is unchanged, and `novaplan takeover` corrects the record", cause)
		return Outcome{End: Undone, Err: cause, Frozen: true} // An open operation would keep a takeover out.
	case errors.Is(cause, ErrFrozen), errors.Is(cause, ErrAhead):
		return Outcome{End: Parked, Err: cause, Frozen: true, Revoking: r.findMisplacedGuest(ctx) != nil}
	case r.isPastFinalStep(reached) && r.journal().UndoCause() == nil:
		return Outcome{End: Parked, Err: cause, Frozen: errors.Is(cause, errNoDomain)} // No wait brings a domain back.
	case isSilent(cause) && r.isOnFencedHost():
		return r.abandonOnFencedHost(ctx, cause)
	case seq.ParksIfUnknown && errors.Is(cause, hypervisor.ErrUnknown):
		return Outcome{End: Parked, Err: cause}
	case !canUndo(reached) && isUnanswered(cause) && r.mayHaveChangedHost(reached):
		return Outcome{End: Parked, Err: cause}
	}
	if mutant.PlaceBeforeRevoke && r.op.Brings() && isHostSpecific(cause) {
		return Outcome{End: Undone, Err: cause, TryOtherHost: true}
	}
	return r.undo(ctx, seq, reached, cause)
}

// keepsInstanceOnFailure reports whether the operation has an instance that stays in the record if it fails.
func (r *Runner) keepsInstanceOnFailure() bool {
	_, recorded := r.instanceIn(r.env.Record.State())
	return recorded && !r.op.Brings()
}

// commitUndoing commits that an operation is being undone, if its rules say so or it fills an empty volume.
func (r *Runner) commitUndoing(ctx context.Context, cause error) error {
	isEmptyVolume := func(f journal.File) bool { return f.Is(journal.StartsBlank) }
	if !r.rules().CommitsUndo && !slices.ContainsFunc(r.journal().FilledFiles(), isEmptyVolume) {
		return nil
	}
	return r.commitUndoCause(ctx, cause)
}

// commitUndoCause keeps later runs from going forward. It does nothing if cause is nil.
func (r *Runner) commitUndoCause(ctx context.Context, cause error) error {
	if cause == nil || r.isBeingUndone() {
		return nil
	}
	return r.commitStep(ctx, journal.StepUndoing+cause.Error())
}

// undo reverses the steps that were reached, last first.
func (r *Runner) undo(ctx context.Context, seq Sequence, reached []Step, cause error) Outcome {
	r.log.Warn("undoing", "cause", cause)
	if err := r.commitUndoing(ctx, cause); err != nil {
		return Outcome{End: Lost, Err: errors.Join(cause, err)}
	}
	unabortable := *r // An abort asks for the undo, so it must not interrupt it.
	unabortable.aborted = nil
	if r.op.Action.ExchangesDisks() && r.isPastFinalStep(seq.Steps) { // An earlier undo has begun to finish it.
		return unabortable.finishInstead(ctx, seq, cause)
	}
	var left []state.Disk
	if unabortable.isCreateOnDeadHost(ctx) {
		if err := r.shutOut(ctx, r.op.To); err != nil {
			return r.failedUndoOutcome(ctx, cause, "it", err)
		}
		if err := r.firmware().MarkUnreadDest(ctx); err != nil {
			return r.failedUndoOutcome(ctx, cause, "it", err)
		}
		reached, left = nil, r.strandedDisks(r.op.To)
	}
	r.transfers().CleanUp(ctx)
	for i := len(reached) - 1; i >= 0 && !r.isCommitted(stepUndone); i-- {
		s := reached[i]
		if s.Undo == nil || !r.resumed && !r.begun[s.Name] {
			continue
		}
		r.report(planner.Progress{Step: "undoing " + s.Name, Message: cause.Error()})
		r.trace("undo "+s.Name, Before)
		err := unabortable.undoStep(ctx, s, cause)
		if errors.Is(err, errArrived) && !seq.Moves {
			return unabortable.finishInstead(ctx, seq, cause)
		}
		if errors.Is(err, errArrived) {
			return unabortable.rollForward(ctx, seq)
		}
		if mutant.TrustDeadline && isUnanswered(err) {
			err = nil
		}
		if errors.Is(err, ErrFrozen) && r.op.Phase == state.Revoking {
			if moved := unabortable.findMisplacedGuest(ctx); moved != nil {
				return Outcome{End: Complete, Moved: moved}
			}
		}
		if err != nil {
			return r.failedUndoOutcome(ctx, cause, s.Name, err)
		}
		r.trace("undo "+s.Name, After)
		if ctx.Err() != nil {
			return Outcome{End: Lost, Err: cause}
		}
	}
	unabortable.restartAfterFailure(ctx)
	unabortable.aborted = r.aborted // The undo is over.
	return unabortable.awaitAfterUndo(ctx, Outcome{End: Undone, Err: cause, TryOtherHost: isHostSpecific(cause), Left: left})
}

// undoStep reverses one step. If a file can't be deleted, it repeats that once, and leaves such files to the trash.
func (r *Runner) undoStep(ctx context.Context, s Step, cause error) error {
	r.undoing = cause
	defer func() { r.undoing = nil }()
	err := r.retryUnanswered(ctx, func() error {
		r.base.DoubtClaims()
		return s.Undo(ctx, r)
	})
	if !errors.As(err, new(deletionError)) {
		return err
	}
	r.undoErr = cause
	return s.Undo(ctx, r)
}

// undoFailed stands between the cause of an undo and the error that holds it up.
const undoFailed = "; undoing "

// RevokeReason returns why an operation is revoking, without what held up an earlier undo, which may be over.
func RevokeReason(op *state.Operation) string {
	reason, _, _ := strings.Cut(op.Error, undoFailed)
	return reason
}

func (r *Runner) failedUndoOutcome(ctx context.Context, cause error, what string, err error) Outcome {
	if ctx.Err() != nil || errors.Is(err, ErrLost) {
		return Outcome{End: Lost, Err: cause}
	}
	err = fmt.Errorf("%w%s%s: %w", cause, undoFailed, what, err)
	return Outcome{End: Parked, Err: err, Frozen: true, Revoking: true}
}

// isPastFinalStep reports whether a step marked Final was committed.
func (r *Runner) isPastFinalStep(reached []Step) bool {
	return slices.ContainsFunc(reached, func(s Step) bool { return s.Final && r.isCommitted(s.Name) })
}

// canUndo reports whether any step that was reached has an Undo.
func canUndo(reached []Step) bool {
	return slices.ContainsFunc(reached, func(s Step) bool { return s.Undo != nil })
}

// mayHaveChangedHost reports whether any step that was reached may have had an effect on a host.
func (r *Runner) mayHaveChangedHost(reached []Step) bool {
	return r.resumed || slices.ContainsFunc(reached, func(s Step) bool { return r.begun[s.Name] })
}

func (r *Runner) trace(step string, when TracePoint) {
	if r.env.Trace != nil {
		r.env.Trace(r.op, step, when)
	}
}
