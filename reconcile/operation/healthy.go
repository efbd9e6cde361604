package operation

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
)

// stepUndone is committed once an undo has only to wait for its guest. A later run must not stop the guest again.
const stepUndone = "undone"

// healthyStep watches a guest after an interruption. The operation stays open meanwhile, which keeps a rolling update
// from interrupting the next guest.
func healthyStep() Step {
	return Step{
		Name: "healthy", Does: "Wait until the guest is ready, and has stayed so for min_healthy_time.",
		Is: needsNoHealthWatch, Do: watchHealth,
	}
}

// checkReadySteps are the watch for a guest that another operation has booted.
func checkReadySteps() []Step {
	step := healthyStep()
	step.Is = nil
	return []Step{step}
}

// needsNoHealthWatch reports whether the watch can be skipped: there is nothing to wait for, the guest was off before,
// or the operation is past its final step.
func needsNoHealthWatch(_ context.Context, r *Runner) (bool, error) {
	return !r.desired.WatchOf(r.op.Instance).IsSet() || r.isCommitted("booted") ||
		r.op.Action != state.Reboot && !r.isCommitted("was-on"), nil
}

// watchHealth fails if the guest has to go back to its old disks or size, or if it has no new ones to keep. Otherwise
// the operation goes on, and the record ends it as failed.
func watchHealth(ctx context.Context, r *Runner) error {
	renews := r.op.Action == state.RebuildOrRestore || r.op.Action == state.Resize
	lack, isKnown := r.op.Lack()
	if !isKnown {
		var err error
		lack, err = (&guestWatch{r: r, mayYield: true}).run(ctx)
		if err == nil && lack == "" && r.isCommitted(stepUnhealthy) { // An earlier run has decided, and got no further.
			lack = "it wasn't ready in time"
		}
		if lack == "" || err != nil {
			return err
		}
		// Without a ready block, only a guest that has stopped or rebooted fails, and that always goes back.
		if want := r.watch(); renews && (want.AutoRevert || want.Ready == nil) {
			err = r.commitOnce(ctx, stepUnhealthy)
		}
		if err == nil {
			err = r.commitStep(ctx, state.StepNotReady+lack)
		}
		if err != nil {
			return err
		}
	}
	if renews && !r.isCommitted(stepUnhealthy) || r.op.Kind == state.Lenient {
		return nil
	}
	return unreadyError(lack)
}

// unreadyError is an ErrInvalid that says what a guest lacked.
type unreadyError string

func (e unreadyError) Error() string { return string(e) }
func (e unreadyError) Unwrap() error { return ErrInvalid }

// awaitAfterUndo waits for a guest that went back because it wasn't ready, and adds the result to the cause.
func (r *Runner) awaitAfterUndo(ctx context.Context, o Outcome) Outcome {
	if !r.isCommitted(stepUnhealthy) || r.watch().Ready == nil {
		return o
	}
	err := r.commitOnce(ctx, stepUndone)
	if err == nil && !r.isCommitted(state.StepReadyAgain) {
		if lack, unseen := (&guestWatch{r: r}).run(ctx); lack == "" && unseen == nil {
			err = r.commitOnce(ctx, state.StepReadyAgain)
		}
	}
	if ctx.Err() != nil || errors.Is(err, ErrLost) {
		return Outcome{End: Lost, Err: o.Err}
	}
	result := "but isn't seen to be ready"
	if r.isCommitted(state.StepReadyAgain) {
		result = "and is ready again"
	}
	o.Err = fmt.Errorf("%w; it has its old %s back, %s", o.Err, r.op.Renews(), result)
	return o
}

// watch returns what the applied spec asks of the guest. An edit applies to a wait that has begun.
func (r *Runner) watch() state.Watch {
	st := r.env.Record.State()
	return st.Desired.WatchOf(r.addressIn(st))
}

// isSuperseded reports whether another rebuild of the guest waits for this one, so that its readiness doesn't matter.
func (r *Runner) isSuperseded() bool {
	st := r.env.Record.State()
	isNext := func(id string) bool {
		next, _ := st.Operations.Get(id)
		return id != r.op.ID && next.Action == state.RebuildOrRestore && next.Instance == r.addressIn(st)
	}
	return r.op.Action == state.RebuildOrRestore && slices.ContainsFunc(st.WithDependents([]string{r.op.ID}), isNext)
}
