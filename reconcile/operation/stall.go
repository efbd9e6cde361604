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

// stall notices a live migration that gets nowhere, or takes longer than the spec allows. It gets nowhere when what
// remains to be copied hasn't been less than it ever was for a while: nothing moves, or the guest writes faster than is
// copied.
type stall struct {
	patience time.Duration // without progress
	timeout  time.Duration // in all; 0: none
	urgent   bool          // it is to be pressed; for who hurries it alone

	mu      sync.Mutex
	lowest  int64 // bytes remaining
	since   time.Time
	hurried bool
	why     string
	elapsed time.Duration // as the hypervisor counts it, so that it is the same for the next controller
}

func (j *Job) newStall() *stall {
	return &stall{patience: j.times.Stall, timeout: j.desired.Spec.Migration.Timeout, lowest: -1, since: time.Now()}
}

// every is how often it pays to look.
func (s *stall) every() time.Duration {
	if s.timeout > 0 {
		return min(s.patience, max(s.timeout, time.Second)) / 10
	}
	return s.patience / 10
}

// see takes in how far the migration is.
func (s *stall) see(job hypervisor.Job) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.elapsed = time.Duration(job.ElapsedMs) * time.Millisecond
	if s.lowest < 0 || job.BytesRemaining < s.lowest {
		s.lowest, s.since = job.BytesRemaining, time.Now()
	}
}

// over says why a migration has had its time, "" when it hasn't.
func (s *stall) over() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case time.Since(s.since) >= s.patience:
		s.why = fmt.Sprintf("no progress for %s", s.patience)
	case s.timeout > 0 && s.elapsed >= s.timeout:
		s.why = fmt.Sprintf("not done after %s", s.timeout)
	default:
		return ""
	}
	return s.why
}

// cause says why a migration had its time when it last had.
func (s *stall) cause() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.why
}

// hurry has a migration that has had its time end as the spec says. One that still gets nowhere after that is aborted.
func (j *Job) hurry(ctx context.Context, h hypervisor.Host, s *stall) {
	if why := s.over(); why != "" {
		j.decide(ctx, h, s, why)
	}
	if s.urgent && j.press(ctx, h) {
		s.urgent = false
	}
}

func (j *Job) decide(ctx context.Context, h hypervisor.Host, s *stall, why string) {
	end := j.desired.Spec.Migration.OnTimeout
	if end == "" || end == spec.AbortMigration || s.again() {
		s.urgent = false
		j.log.Warn("the migration is aborted", "why", why)
		j.world.abort(ctx, h, j.inst.UUID, j.log)
		return
	}
	s.urgent = true
	does := "its guest stands still until the rest is copied"
	if j.postCopy() {
		does = "its guest goes on at the destination and fetches the rest"
	}
	j.log.Warn("the migration is hurried", "why", why, "end", string(end))
	j.report(planner.Progress{Step: "migrating", Message: why + ": " + does})
}

// postCopy reports whether a guest may go on before all is there: not while its disks are copied, too.
func (j *Job) postCopy() bool {
	return j.desired.Spec.Migration.OnTimeout == spec.PostCopy && j.inst.Pool.Shared
}

// press has the hypervisor hurry a migration, and reports whether it does. It can't before it has come to the memory.
func (j *Job) press(ctx context.Context, h hypervisor.Host) bool {
	err := h.HurryMigration(ctx, j.inst.UUID, j.postCopy())
	if err != nil && !errors.Is(err, hypervisor.ErrState) {
		j.log.Warn("can't hurry the migration", "error", err)
	}
	return err == nil
}

// again gives a migration that is hurried as long as any to get on, and reports whether it had that already.
func (s *stall) again() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	had := s.hurried
	s.hurried, s.since, s.timeout = true, time.Now(), 0
	return had
}
