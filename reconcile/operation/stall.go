package operation

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// The limits that a live migration can exceed. Each begins a message.
var (
	errStalled      = errors.New("no progress")
	errDisksOutrun  = errors.New("the guest writes to its disks faster than they are copied")
	errMemoryOutrun = errors.New("the migration doesn't converge")
	errTimedOut     = errors.New("not done")
)

const (
	// preparingFactor stretches the progress timeout while libvirt has no figures. The destination's QEMU is starting
	// then, which takes minutes for a large guest and costs it nothing.
	preparingFactor = 6
	// pausedDivisor shortens it while the guest is paused for its migration.
	pausedDivisor = 5
	// passesPerRound exceeds the two passes after which QEMU throttles a guest further.
	passesPerRound = 3
)

// convergence tells whether the copy of data that a guest keeps changing is getting nearer to its end.
//
// The remaining bytes alone don't show that: they fall to nothing in each pass over the memory, which can take an hour,
// and then jump by what was written meanwhile. So the copy is judged in rounds, each of which lasts until its largest
// backlog could have been sent passesPerRound times. A round gains if that backlog is a tenth below all earlier ones.
type convergence struct {
	lowest   int64 // the remaining bytes when they last halved
	throttle int   // the highest so far
	from     int64 // the bytes that were done when this round began
	peak     int64 // the most remaining bytes in this round
	best     int64 // the lowest peak of an earlier round
	gained   time.Time
	judged   time.Time // when the last round ended
}

func newConvergence(job hypervisor.JobProgress, now time.Time) convergence {
	return convergence{
		lowest: job.BytesRemaining, throttle: job.Throttle, from: job.BytesDone, peak: job.BytesRemaining,
		best: math.MaxInt64, gained: now, judged: now,
	}
}

func (c *convergence) update(job hypervisor.JobProgress, now time.Time) {
	if job.BytesRemaining < c.lowest/2 {
		*c = newConvergence(job, now)
	}
	if job.Throttle > c.throttle {
		c.throttle, c.best = job.Throttle, math.MaxInt64
	}
	c.peak = max(c.peak, job.BytesRemaining)
	if job.BytesDone-c.from <= passesPerRound*c.peak {
		return
	}
	if c.peak < c.best-c.best/10 {
		c.best, c.gained = c.peak, now
	}
	c.from, c.peak, c.judged = job.BytesDone, job.BytesRemaining, now
}

// fruitless returns how long the rounds since the last gain have taken.
func (c *convergence) fruitless() time.Duration { return c.judged.Sub(c.gained) }

// stallDetector detects a live migration that sends nothing, doesn't converge, or exceeds the spec's timeout.
type stallDetector struct {
	patience  time.Duration // limit on the time without progress
	timeout   time.Duration // limit on the total time; 0 means none
	mustHurry bool          // HurryMigration is still to be called; only the enforcing goroutine uses it

	mu          sync.Mutex
	last        hypervisor.JobProgress
	moved       time.Time   // when data was last seen to move
	convergence convergence // of the present phase
	hurried     bool
	exceeded    error
	began       time.Time     // by this machine's clock; zero until the hypervisor has reported a duration
	elapsed     time.Duration // at the last report
}

func (r *Runner) newStallDetector() *stallDetector {
	limits := &r.desired.Spec.Migration
	return &stallDetector{
		patience: cmp.Or(limits.ProgressTimeout, r.times.Stall), timeout: limits.Timeout, moved: time.Now(),
	}
}

// checkInterval returns how often the limits should be checked.
func (s *stallDetector) checkInterval() time.Duration {
	return max(min(s.patience/pausedDivisor, cmp.Or(s.timeout, s.patience)), time.Second) / 10
}

// update notes the migration's progress.
func (s *stallDetector) update(job hypervisor.JobProgress) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	// The hypervisor's figure survives a change of leader, but jumps when the host's clock is set. Only its first
	// counts.
	if s.began.IsZero() && job.ElapsedMs > 0 {
		s.began = now.Add(-time.Duration(job.ElapsedMs) * time.Millisecond)
	}
	if !s.began.IsZero() {
		s.elapsed = now.Sub(s.began)
	}
	switch {
	case job.Phase < s.last.Phase: // libvirt has no figures for a moment.
		return
	case isPreparing(job) && job.Phase == s.last.Phase:
		s.convergence = newConvergence(job, now)
		if !isPreparing(s.last) {
			s.moved = now
		}
	case job.Phase > s.last.Phase, isPreparing(s.last), job.Paused && !s.last.Paused:
		s.moved, s.convergence = now, newConvergence(job, now)
	case job.BytesDone > s.last.BytesDone, job.BytesRemaining < s.last.BytesRemaining:
		s.moved = now
		s.convergence.update(job, now)
	}
	s.last = job
}

// isPreparing reports whether libvirt has no figures for the work at hand. That is also so if the small disks are
// copied while the copy of a large one is still being zeroed.
func isPreparing(job hypervisor.JobProgress) bool {
	return job.Phase != hypervisor.CopyingMemory && job.BytesRemaining == 0
}

// checkLimits returns the limit that the migration has exceeded, or nil.
func (s *stallDetector) checkLimits() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	patience, setting, when := s.patience, "progress_timeout in the migration block", ""
	switch {
	case isPreparing(s.last):
		patience, setting, when = patience*preparingFactor, "six times "+setting, " while the destination prepares"
	case s.last.Paused:
		patience, setting, when = patience/pausedDivisor, "a fifth of "+setting, " while the guest is paused"
	}
	isSilent, isFruitless := time.Since(s.moved) >= patience, s.convergence.fruitless() >= patience
	// QEMU holds back dirty bitmaps until they fit into the downtime, and has nothing else to send meanwhile.
	isHeldBack := s.last.Phase == hypervisor.CopyingMemory && s.last.BytesRemaining == 0
	switch {
	case isSilent && !isHeldBack, (isSilent || isFruitless) && s.last.Paused:
		s.exceeded = fmt.Errorf("%w for %s%s (%s)", errStalled, patience, when, setting)
	case isFruitless && s.last.Phase == hypervisor.CopyingDisks:
		s.exceeded = fmt.Errorf("%w: no progress for %s (%s)", errDisksOutrun, patience, setting)
	case (isSilent || isFruitless) && isHeldBack:
		s.exceeded = fmt.Errorf("%w, as when a disk has another program's dirty bitmap: no progress for %s (%s)",
			errMemoryOutrun, patience, setting)
	case isFruitless:
		s.exceeded = fmt.Errorf("%w: no progress for %s (%s)", errMemoryOutrun, patience, setting)
	case s.timeout > 0 && s.elapsed >= s.timeout:
		s.exceeded = fmt.Errorf("%w after %s (timeout in the migration block)", errTimedOut, s.timeout)
	default:
		return nil
	}
	return s.exceeded
}

// lastExceeded returns the last error of checkLimits.
func (s *stallDetector) lastExceeded() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.exceeded
}

// isBlocked reports whether data waits to be sent and hasn't moved lately. A pause wouldn't help then, and a post-copy
// would kill the guest.
func (s *stallDetector) isBlocked() bool {
	const lately = 10 * time.Second
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.last.BytesRemaining > 0 && time.Since(s.moved) > lately
}

// markHurried gives the migration new time to converge, and lifts the timeout. It reports whether the migration had
// been hurried before.
func (s *stallDetector) markHurried() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	had := s.hurried
	s.hurried, s.timeout, s.convergence = true, 0, newConvergence(s.last, time.Now())
	if s.last.BytesRemaining == 0 {
		s.moved = time.Now()
	}
	return had
}
