package operation

import (
	"context"
	"errors"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/mutant"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// stepUnhealthy is committed when a guest didn't get ready and is to go back to its old disks or size.
const stepUnhealthy = "unhealthy"

// mustFinishExchange reports whether an exchange of disks is finished instead of undone, because the guest works on its
// new disks. It may have done so for days, if the operation was interrupted.
func (r *Runner) mustFinishExchange(d *hypervisor.Domain) bool {
	return (d.Power.Active() || d.Power == hypervisor.PowerSaved) && r.usesReplacements(d) &&
		!r.isCommitted(stepUnhealthy) && !mutant.UndoDeletesUsedDisk
}

// finishInstead completes an exchange of disks, or an attach, that was to be undone.
func (r *Runner) finishInstead(ctx context.Context, seq Sequence, cause error) Outcome {
	if err := r.runFinalSteps(ctx, seq); ctx.Err() != nil || errors.Is(err, ErrLost) {
		return Outcome{End: Lost, Err: cause}
	} else if err != nil {
		return Outcome{End: Parked, Err: err}
	}
	r.warn("it is finished instead of undone, because the guest runs on the new disks: " + cause.Error())
	return r.complete(Outcome{Build: r.result()})
}

// stopRevoking makes an operation that was to be undone go forward again, so that it can commit steps.
func (r *Runner) stopRevoking(ctx context.Context) error {
	if r.op.Phase != state.Revoking {
		return nil
	}
	err := r.commit(ctx, state.Command{Revoke: &state.Revoke{Operation: r.op.ID, Epoch: r.op.Epoch, Resume: true}})
	if err == nil {
		r.op.Phase = state.Running
	}
	return err
}

func (r *Runner) runFinalSteps(ctx context.Context, seq Sequence) error {
	if err := r.stopRevoking(ctx); err != nil {
		return err
	}
	steps := seq.Steps
	if final := slices.IndexFunc(steps, func(s Step) bool { return s.Final }); final >= 0 {
		// An earlier undo may have given the next start the old disks.
		steps = append([]Step{{Name: steps[final].Name, Do: defineDomain, Committed: true}}, steps[final+1:]...)
	}
	for _, s := range steps {
		if err := r.runStep(ctx, s); err != nil {
			return wrapStepError(s.Name, err)
		}
	}
	return nil
}
