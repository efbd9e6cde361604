package operation

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// stallDetector detects a live migration that stalls or exceeds the spec's timeout. A migration has stalled when its
// remaining bytes have not reached a new minimum for a while: nothing is being transferred, or the guest dirties memory
// faster than it is copied.
type stallDetector struct {
	patience  time.Duration // limit on the time without progress
	timeout   time.Duration // limit on the total time; 0 means none
	mustHurry bool          // HurryMigration is still to be called; only the enforcing goroutine uses it

	mu      sync.Mutex
	lowest  int64 // fewest bytes remaining so far
	since   time.Time
	hurried bool
	reason  string
	began   time.Time     // by this machine's clock; zero until the hypervisor has reported a duration
	elapsed time.Duration // at the last report
}

func (r *Runner) newStallDetector() *stallDetector {
	return &stallDetector{
		patience: r.times.Stall, timeout: r.desired.Spec.Migration.Timeout, lowest: -1, since: time.Now(),
	}
}

// checkInterval returns how often the limits should be checked.
func (s *stallDetector) checkInterval() time.Duration {
	if s.timeout > 0 {
		return min(s.patience, max(s.timeout, time.Second)) / 10
	}
	return s.patience / 10
}

// update notes the migration's progress.
func (s *stallDetector) update(job hypervisor.JobProgress) {
	s.mu.Lock()
	defer s.mu.Unlock()
	// The hypervisor's figure survives a change of leader, but jumps when the host's clock is set. Only its first
	// counts.
	if s.began.IsZero() && job.ElapsedMs > 0 {
		s.began = time.Now().Add(-time.Duration(job.ElapsedMs) * time.Millisecond)
	}
	if !s.began.IsZero() {
		s.elapsed = time.Since(s.began)
	}
	if s.lowest < 0 || job.BytesRemaining < s.lowest {
		s.lowest, s.since = job.BytesRemaining, time.Now()
	}
}

// checkLimits describes the limit that the migration has exceeded, or returns "".
func (s *stallDetector) checkLimits() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case time.Since(s.since) >= s.patience:
		s.reason = fmt.Sprintf("no progress for %s", s.patience)
	case s.timeout > 0 && s.elapsed >= s.timeout:
		s.reason = fmt.Sprintf("not done after %s", s.timeout)
	default:
		return ""
	}
	return s.reason
}

// lastReason returns the last non-empty result of checkLimits.
func (s *stallDetector) lastReason() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.reason
}

// enforceTimeout applies the spec's timeout action to a migration that has exceeded a limit. If the migration stalls
// again after that, it is aborted.
func (r *Runner) enforceTimeout(ctx context.Context, h hypervisor.Host, s *stallDetector) {
	if reason := s.checkLimits(); reason != "" {
		r.applyTimeoutAction(ctx, h, s, reason)
	}
	if s.mustHurry && r.hurryMigration(ctx, h) {
		s.mustHurry = false
	}
}

func (r *Runner) applyTimeoutAction(ctx context.Context, h hypervisor.Host, s *stallDetector, reason string) {
	end := r.desired.Spec.Migration.OnTimeout
	if end == "" || end == spec.AbortMigration || s.markHurried() {
		s.mustHurry = false
		r.log.Warn("the migration is aborted", "why", reason)
		r.env.abortMigration(ctx, h, r.inst.UUID, r.log)
		return
	}
	s.mustHurry = true
	effect := "its guest is paused until the rest is copied"
	if r.allowsPostCopy() {
		effect = "its guest goes on at the destination and fetches the rest"
	}
	r.log.Warn("the migration is hurried", "why", reason, "end", string(end))
	r.report(planner.Progress{Step: "migrating", Message: reason + ": " + effect})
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

// markHurried restarts the stall timer and lifts the timeout. It reports whether the migration had been hurried before.
func (s *stallDetector) markHurried() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	had := s.hurried
	s.hurried, s.since, s.timeout = true, time.Now(), 0
	return had
}
