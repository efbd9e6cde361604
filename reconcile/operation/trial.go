package operation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/operation/journal"
	"github.com/novaplan/novaplan/spec"
)

// trialStep finds out whether the destination of a cold migration can start the guest, while the source still has its
// definition and its disks. The guest doesn't run in the trial, so an undo loses nothing.
func trialStep() Step {
	return Step{
		Name: "trial", Does: "For a guest that was running or is adopted, start the domain paused on the destination " +
			"and end it again. If that fails, the guest stays on the source, and is restarted there.",
		Is: needsNoTrial, Do: tryAtDest,
	}
}

func needsNoTrial(ctx context.Context, r *Runner) (bool, error) {
	if !r.isCommitted("was-on") && r.inst.Found == nil || r.op.Phase == state.Revoking ||
		r.isCommitted(stepLeaving) || r.isCommitted(state.StepMoved) {
		return true, nil
	}
	// If somebody has started the guest at either end or removed it, the next step judges that.
	source, err := r.findDomain(ctx, r.op.From, r.inst.Generation)
	if err != nil || source == nil || source.Power.Active() {
		return err == nil, err
	}
	d, err := r.findDomain(ctx, r.op.To, r.inst.Generation+1)
	return err == nil && (d == nil || d.Power == hypervisor.PowerRunning), err
}

func tryAtDest(ctx context.Context, r *Runner) error {
	err := r.tryStart(ctx, r.op.To)
	if err == nil || isUnanswered(err) || !isHostSpecific(err) {
		return err
	}
	if !r.isCommitted("was-on") { // A guest that starts nowhere must not keep its host from being emptied.
		switch atSource := r.tryStart(ctx, r.op.From); {
		case isUnanswered(atSource):
			return atSource
		case errors.Is(atSource, hypervisor.ErrRefused), errors.Is(atSource, hypervisor.ErrNotFound):
			r.warn(fmt.Sprintf("%s can start neither on %s nor on %s, and moves all the same: %v", r.inst.Address,
				r.hostName(r.op.From), r.hostName(r.op.To), err))
			return nil
		}
	}
	return fmt.Errorf("%s can't start it, so it stays on %s: %w", r.hostName(r.op.To), r.hostName(r.op.From), err)
}

// tryStart makes the trial on one end. QEMU writes to a qcow2 file when it opens its bitmaps, which must not look as
// if the guest had run there, so the files get new fingerprints.
func (r *Runner) tryStart(ctx context.Context, host spec.Address) error {
	h, err := r.claimedHost(ctx, host)
	if err != nil {
		return err
	}
	files := r.copiedRefs(host, r.inst.Disks)
	if host == r.op.To {
		files = r.copiedRefs(host, r.journal().DestDisks())
	}
	unwritten := false
	if r.hasCompleteCopy() {
		if unwritten, err = r.areUnwritten(ctx, r.lastAttempt(), files...); err != nil {
			return err
		}
	}
	refusal := r.callOnMemory(ctx, h, h.TryStart)
	switch {
	case errors.Is(refusal, hypervisor.ErrState):
		if d, _ := r.findDomain(ctx, host, r.inst.Generation+1); d != nil && d.Power == hypervisor.PowerPaused {
			return fmt.Errorf("%w: an earlier trial hasn't ended: %w", hypervisor.ErrUnknown, refusal)
		}
	case unwritten && !isUnanswered(refusal):
		err = r.renewFingerprints(ctx, host, files)
	}
	return cmp.Or(err, refusal)
}

// renewFingerprints adds the present fingerprints of files to those of the latest attempt, unless the guest is active.
func (r *Runner) renewFingerprints(ctx context.Context, host spec.Address, files []disk.Ref) error {
	prefix, last := journal.StepFingerprints+r.lastAttempt()+" ", ""
	for _, list := range r.journal().StepsWith(prefix) {
		last = prefix + list
	}
	next := last
	for _, at := range files {
		now, err := r.access().Fingerprint(ctx, at)
		if err != nil {
			return err
		}
		if !strings.Contains(next, now) {
			next += " " + now
		}
	}
	if next == last || last == "" {
		return nil
	}
	if d, err := r.findDomain(ctx, host, r.inst.Generation+1); err != nil || d == nil || d.Power.Active() {
		return err
	}
	return r.commitStep(ctx, next)
}
