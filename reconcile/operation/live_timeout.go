package operation

import (
	"context"
	"errors"
	"fmt"

	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// enforceTimeout applies the spec's timeout action to a migration that has exceeded a limit. The migration is aborted
// instead if that action can't help or hasn't, or if the operation is cancelled.
func (r *Runner) enforceTimeout(ctx context.Context, h hypervisor.Host, s *stallDetector) {
	if r.cancelReason() != "" { // An earlier abort may have been lost, or have preceded the migration.
		r.abortWatched(ctx, h, s)
		return
	}
	if exceeded := s.checkLimits(); exceeded != nil {
		r.applyTimeoutAction(ctx, h, s, exceeded)
	}
	if s.mustHurry && !s.isBlocked() && r.hurryMigration(ctx, h) {
		s.mustHurry = false
	}
}

func (r *Runner) applyTimeoutAction(ctx context.Context, h hypervisor.Host, s *stallDetector, exceeded error) {
	isHopeless := errors.Is(exceeded, errStalled) || errors.Is(exceeded, errDisksOutrun)
	if r.abortsAtTimeout() || isHopeless || s.markHurried() {
		s.mustHurry = false
		r.log.Warn("the migration is aborted", "why", exceeded)
		r.abortWatched(ctx, h, s)
		return
	}
	s.mustHurry = true
	effect := "its guest is paused until the rest is copied"
	if r.allowsPostCopy() {
		effect = "its guest goes on at the destination and fetches the rest"
	}
	r.log.Warn("the migration is hurried", "why", exceeded, "end", string(r.desired.Spec.Migration.OnTimeout))
	r.report(planner.Progress{Step: "migrating", Message: exceeded.Error() + ": " + effect})
}

// abortWatched aborts a migration, also if its network is down.
func (r *Runner) abortWatched(ctx context.Context, h hypervisor.Host, s *stallDetector) {
	if r.inst.NeedsCopy() && (s.isBlocked() || errors.Is(s.lastExceeded(), errStalled)) {
		if err := h.HurryMigration(ctx, r.inst.UUID, hypervisor.HurryFail); err != nil {
			r.log.Warn("the abort may wait for the network", "error", err)
		}
	}
	r.env.abortMigration(ctx, h, r.inst.UUID, r.log)
}

func (r *Runner) abortsAtTimeout() bool {
	end := r.desired.Spec.Migration.OnTimeout
	return end == "" || end == spec.AbortMigration
}

// explainTimeout adds to the error of a migration the limit that it had exceeded, if any, and the way out.
func (r *Runner) explainTimeout(s *stallDetector, err error) error {
	switch exceeded := s.lastExceeded(); {
	case err == nil || exceeded == nil:
		return err
	case errors.Is(exceeded, errMemoryOutrun) && r.abortsAtTimeout():
		return fmt.Errorf(`%w; to finish it, write on_timeout = "pause" there and apply that: %w`, exceeded, err)
	case errors.Is(exceeded, errDisksOutrun):
		if planner.Objection(r.env.Record.State(), r.inst, plan.AskMigrate) != "" {
			return fmt.Errorf("%w; move it at a quieter time: %w", exceeded, err)
		}
		return fmt.Errorf("%w; move it at a quieter time, or with %s: %w", exceeded,
			advise.Command("migrate -cold %s", r.address()), err)
	default:
		return fmt.Errorf("%w: %w", exceeded, err)
	}
}

// allowsPostCopy reports whether the guest may run at the destination before all memory is there. That is ruled out
// when disks are copied too, or the destination refuses it.
func (r *Runner) allowsPostCopy() bool {
	return r.desired.Spec.Migration.OnTimeout == spec.PostCopy && !r.inst.NeedsCopy() && !r.isCommitted(stepNoPostCopy)
}

// hurryMigration asks the hypervisor to force the migration to complete, and reports whether it accepted. It refuses
// until it has begun to copy memory.
func (r *Runner) hurryMigration(ctx context.Context, h hypervisor.Host) bool {
	mode := hypervisor.HurryPause
	if r.allowsPostCopy() {
		mode = hypervisor.HurryPostCopy
	}
	err := h.HurryMigration(ctx, r.inst.UUID, mode)
	if err != nil && !errors.Is(err, hypervisor.ErrState) {
		r.log.Warn("can't hurry the migration", "error", err)
	}
	return err == nil
}
