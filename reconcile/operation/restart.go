package operation

import (
	"context"
	"errors"
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// checkCanStartAgain refuses to shut a guest down for a restart that its host would refuse.
func (r *Runner) checkCanStartAgain(ctx context.Context) error {
	if !r.op.Restarts() || r.inst == nil || r.journal().HasSteps() || r.recordedStop() != nil {
		return nil
	}
	if r.op.Kind == state.ForRestart && !r.resumed {
		if err := r.prepareRestart(ctx); err != nil {
			return err
		}
	}
	h, err := r.host(ctx, r.inst.Host)
	if err == nil {
		err = h.CheckStart(ctx, r.inst.UUID)
	}
	if !errors.Is(err, hypervisor.ErrRefused) {
		if isUnanswered(err) && !r.resumed {
			return err
		}
		return nil // The steps handle a missing domain.
	}
	if p, unread := r.power(ctx, r.inst.Host); unread == nil && !p.Active() {
		return nil
	}
	return fmt.Errorf("%w: %s is left running, because it couldn't start again: %v; mend that, and try again",
		ErrInvalid, r.inst.Address, err)
}

// prepareRestart fetches the image of a rebuild or a rescue before the guest is shut down for it.
func (r *Runner) prepareRestart(ctx context.Context) (err error) {
	switch next := r.findRestart(); {
	case next == nil:
		err = fmt.Errorf("%w: %s is left running, because its restart was withdrawn", ErrInvalid, r.inst.Address)
	case next.IsRebuild():
		_, err = r.ensureImageOn(ctx, r.inst.Host, next.Build.Image)
	case next.Action == state.Rescue:
		_, err = r.ensureImageOn(ctx, r.inst.Host, next.Build.Rescue)
	}
	return err
}

// checkStillOff fails if somebody has started a guest after the shutdown that precedes the operation. Its plan hasn't
// said that anything is taken from a running guest.
func (r *Runner) checkStillOff(ctx context.Context) error {
	if !r.op.WhileOff || r.resumed {
		return nil
	}
	if p, err := r.power(ctx, r.inst.Host); err != nil || !p.Active() {
		return err
	}
	return r.startedMeanwhileError()
}

// findRestart returns the guest's open operation that has WasOn, or nil. It reads all open operations.
func (r *Runner) findRestart() *state.Operation {
	st := r.env.Record.State()
	a := r.addressIn(st)
	for op := range st.Open() {
		if op.Instance == a && op.WasOn {
			return op
		}
	}
	return nil
}

// restartAfterFailure starts a guest that was shut down for a restart, which fails or is withdrawn with this operation.
func (r *Runner) restartAfterFailure(ctx context.Context) {
	if r.inst == nil || r.isCommitted("was-on") {
		return
	}
	if next := r.findRestart(); next == nil {
		r.restartIfWithdrawn(ctx)
	} else if r.env.Record.State().IsDownFor(next) {
		r.bootAgain(ctx)
	}
}

// restartIfWithdrawn starts a guest that was shut down for a restart which has been withdrawn meanwhile.
func (r *Runner) restartIfWithdrawn(ctx context.Context) {
	if r.op.Kind != state.ForRestart && !r.op.WhileOff {
		return
	}
	in, ok := r.instanceIn(r.env.Record.State())
	if ok && !in.Stopped && r.shouldStart() && r.findRestart() == nil {
		r.bootAgain(ctx)
	}
}

func (r *Runner) bootAgain(ctx context.Context) {
	if p, err := r.power(ctx, r.inst.Host); err != nil || p != hypervisor.PowerOff {
		return
	}
	if err := r.startDomain(ctx); err != nil {
		r.warn(fmt.Sprintf("it stays off until the next apply or %s: %v", advise.Command("start %s", r.address()), err))
	}
}

// checkNotStray keeps an operation from a guest that libvirt has started on old files; see state.Instance.Stray. A
// restart or a move would drop what it has written there, and a backup would pass the old files off as its disks. It
// may be stopped.
func (r *Runner) checkNotStray(ctx context.Context) error {
	in, ok := r.instanceIn(r.env.Record.State())
	if !ok || r.resumed || r.op.Kind.FromDead() || r.env.Shares == nil {
		return nil
	}
	isStray, err := r.env.Shares.FreezeIfStray(ctx, in)
	switch {
	case r.op.Action == state.Stop && r.op.Kind != state.ForRestart:
		return nil
	case isStray:
		return fmt.Errorf("%w: %s is frozen: %s; %s", ErrInvalid, in.Address, state.StrayReason,
			advise.Resolve(in.Address))
	}
	return err
}
