package operation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hostwork"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/operation/journal"
	"github.com/novaplan/novaplan/spec"
)

// observeEnd reads the state of one end of a migration. With Unread it returns the cause, and for a domain of ours its
// generation.
func (r *Runner) observeEnd(
	ctx context.Context, address spec.Address, maxGeneration uint64,
) (s EndState, generation uint64, err error) {
	h, err := r.host(ctx, address)
	if err != nil {
		return Unread, 0, err
	}
	ctx, cancel := r.limitIfProvenOff(ctx, address)
	defer cancel()
	d, err := h.GetDomain(ctx, r.inst.UUID)
	switch {
	case errors.Is(err, hypervisor.ErrNotFound):
		return Gone, 0, nil
	case err != nil:
		return Unread, 0, err
	}
	if err := r.guest().CheckStamp(d, maxGeneration, address); err != nil {
		return Strange, 0, err
	}
	if d.Held { // A locked domain doesn't reveal whether it is migrating.
		return Unread, 0, fmt.Errorf("%w: %s", hypervisor.ErrUnknown, describeHeldLock(d.Name, r.hostName(address)))
	}
	return endStateOf(d), d.Stamp.Generation, nil
}

// describeHeldLock explains to the operator why a domain accepts no calls.
func describeHeldLock(domain, host string) string {
	return fmt.Sprintf("something on %s has the lock of domain %s: a QEMU process that hangs, or, "+
		"when there is none, a daemon that "+
		"was killed while it started it (then: rm /run/libvirt/qemu/%s.xml there, and restart libvirtd or virtqemud)",
		host,
		domain, domain)
}

// These are the drivers' pause reasons for a migration. After a failed post-copy neither end has all of the memory, so
// the guest is never resumed.
const (
	pauseMigration = "migration"
	pausePostcopy  = "postcopy" // also the prefix of related reasons

	pausePostcopyFailed = "postcopy_failed"
)

// endStateOf classifies a domain that is known to be ours.
func endStateOf(d hypervisor.Domain) EndState {
	switch {
	case d.Power == hypervisor.PowerIncoming:
		return Arriving
	case d.Power == hypervisor.PowerPaused && d.PauseReason == pausePostcopyFailed:
		// This case precedes Migrating because newer libvirt versions keep the job for manual recovery.
		return Strange
	case d.Migrating:
		return Leaving
	case d.Power == hypervisor.PowerPaused && strings.HasPrefix(d.PauseReason, pausePostcopy):
		return Strange
	case d.Power == hypervisor.PowerPaused && (d.PauseReason == pauseMigration || d.PauseReason == hostwork.PauseStartingUp):
		return Halted
	case d.Power.Active():
		return On
	case d.Power == hypervisor.PowerSaved:
		return Strange
	}
	return Off
}

// noteDestDefinition commits stepOffAtDest if the destination's state calls for that.
func (r *Runner) noteDestDefinition(ctx context.Context, dest EndState, generation uint64) error {
	if r.op.Kind != state.Live || dest != Off || generation != r.inst.Generation+1 || len(r.journal().Attempts()) == 0 ||
		r.isCommitted(journal.StepLanded) || r.isCommitted(state.StepMoved) {
		return nil
	}
	return r.commitOnce(ctx, journal.StepOffAtDest)
}

// commitLanded commits that the guest runs at the destination if it does, and reports whether it ever has.
func (r *Runner) commitLanded(ctx context.Context, source, dest EndState, generation uint64) (bool, error) {
	ran := dest == On && generation == r.inst.Generation+1 && source != On && source != Leaving
	if r.isCommitted(journal.StepLanded) || r.op.Kind != state.Live || !ran {
		return r.isCommitted(journal.StepLanded), nil
	}
	err := r.commitStep(ctx, journal.StepLanded)
	return err == nil, err
}

// judgeEnds observes both ends of the migration and returns the verdict.
func (r *Runner) judgeEnds(ctx context.Context) (Verdict, error) {
	source, _, sourceErr := r.observeEnd(ctx, r.op.From, r.inst.Generation)
	dest, generation, destErr := r.observeEnd(ctx, r.op.To, r.inst.Generation+1)
	if source == Halted && dest == Halted {
		dest, generation, destErr = r.observeDestSettled(ctx)
	}
	// A guest that somebody has suspended is where its only domain is.
	if source == Strange && dest == Gone && r.isSuspendedOn(ctx, r.op.From, r.inst.Generation) {
		source = Off
	} else if source == Gone && dest == Strange && r.isSuspendedOn(ctx, r.op.To, r.inst.Generation+1) {
		dest = Off
	}
	landed, err := r.commitLanded(ctx, source, dest, generation)
	if err == nil {
		err = r.noteDestDefinition(ctx, dest, generation)
	}
	if err != nil {
		return Freeze, err
	}
	r.log.Debug("looked at both ends", "code", LogEndsObserved,
		"source", string(source), "destination", string(dest), "landed", landed)
	verdict := r.env.Judge(r.op.Kind, landed, source, dest)
	if verdict != Freeze {
		return verdict, nil
	}
	words := map[EndState]EndState{On: "running", Strange: "in an unexpected state"}
	err = fmt.Errorf("%s is %s on %s and %s on %s", r.inst.Address, cmp.Or(words[source], source),
		r.hostName(r.op.From), cmp.Or(words[dest], dest), r.hostName(r.op.To))
	if cause := errors.Join(sourceErr, destErr); cause != nil {
		err = fmt.Errorf("%w: %w", err, cause)
	}
	if source == Unread || dest == Unread {
		return Freeze, err // Without ErrFrozen, the caller retries for a while.
	}
	return Freeze, fmt.Errorf("%w: %w", ErrFrozen, err)
}

func (r *Runner) isSuspendedOn(ctx context.Context, host spec.Address, maxGeneration uint64) bool {
	d, _ := r.findDomain(ctx, host, maxGeneration)
	return d != nil && d.Power == hypervisor.PowerSaved
}

// suspendedError refuses to take a guest's definition or disks away from under its saved memory.
func (r *Runner) suspendedError() error {
	err := fmt.Errorf("%w: %s is suspended, and must resume with the disks that it had", ErrInvalid, r.inst.Address)
	if !r.isCommitted(stepDecided) { // Otherwise the operation stays open until it is resolved.
		err = fmt.Errorf("%w: `novaplan apply` sees to that", err)
	}
	return withRemedy(ResumeGuest, err)
}

// observeDestSettled reads the destination once its libvirtd has caught up. One that has just restarted reports the
// state that it saved last, although the guest may be running, until it has asked QEMU. A query of the job waits for that.
func (r *Runner) observeDestSettled(ctx context.Context) (s EndState, generation uint64, err error) {
	h, err := r.host(ctx, r.op.To)
	if err == nil {
		_, err = h.GetJob(ctx, r.inst.UUID)
	}
	if h == nil || isUnanswered(err) {
		return Unread, 0, err
	}
	return r.observeEnd(ctx, r.op.To, r.inst.Generation+1)
}

// destroyHaltedSource ends the source's QEMU of a guest that runs at the destination, and reports whether it did.
// libvirt leaves it paused if the destination's last answer is lost.
func (r *Runner) destroyHaltedSource(ctx context.Context) bool {
	source, _, _ := r.observeEnd(ctx, r.op.From, r.inst.Generation)
	d, err := r.findDomain(ctx, r.op.To, r.inst.Generation+1)
	return source == Halted && err == nil && d != nil && d.Power == hypervisor.PowerRunning && d.Persistent &&
		d.Stamp.Generation == r.inst.Generation+1 && r.usesDestDisks(d) &&
		r.destroyDomain(ctx, r.op.From, r.inst.Generation) == nil
}

// awaitVerdict polls both ends until no migration is in progress, and returns the verdict.
func (r *Runner) awaitVerdict(ctx context.Context) (Verdict, error) {
	moved := time.Now() // when the hypervisor last reported a running migration
	s := r.newStallDetector()
	for {
		var verdict Verdict
		err := r.retryUnanswered(ctx, func() (err error) { verdict, err = r.judgeEnds(ctx); return err })
		if err != nil {
			return Freeze, r.asFrozen(ctx, err)
		}
		if verdict != Wait {
			return verdict, nil
		}
		if r.reportMigration(ctx, s) {
			moved = time.Now()
			r.enforceTimeoutAtSource(ctx, s)
		} else if time.Since(moved) > r.times.Patience && !r.destroyHaltedSource(ctx) {
			return Freeze, fmt.Errorf("%w: half-way between %s and %s, and no migration runs",
				ErrFrozen, r.hostName(r.op.From), r.hostName(r.op.To))
		}
		if err := r.access().Wait(ctx, r.times.Poll); errors.Is(err, ErrAborted) {
			r.abortMigration(ctx)
			unabortable := *r
			unabortable.aborted = nil
			return unabortable.awaitVerdict(ctx)
		} else if err != nil {
			return Freeze, err
		}
	}
}

// asFrozen wraps the error of a host that stayed unresponsive in ErrFrozen.
func (r *Runner) asFrozen(ctx context.Context, err error) error {
	if ctx.Err() != nil || errors.Is(err, ErrFrozen) || errors.Is(err, ErrAborted) {
		return err
	}
	return fmt.Errorf("%w: it can't be known where the guest runs: %w", ErrFrozen, err)
}

// reportMigration reports the progress of the source's migration. It returns false if there is none.
func (r *Runner) reportMigration(ctx context.Context, s *stallDetector) bool {
	h, err := r.host(ctx, r.op.From)
	if err != nil {
		return false
	}
	job, err := h.GetJob(ctx, r.inst.UUID)
	if err != nil {
		return false
	}
	r.noteMigration(s, job)
	return true
}

// enforceTimeoutAtSource is enforceTimeout for a migration that another controller started.
func (r *Runner) enforceTimeoutAtSource(ctx context.Context, s *stallDetector) {
	if s.checkLimits() == nil && !s.mustHurry && r.cancelReason() == "" {
		return
	}
	if h, err := r.claimedHost(ctx, r.op.From); err == nil {
		r.enforceTimeout(ctx, h, s)
	}
}

// abortMigration asks the source to abort the running migration. The next observation shows whether it did.
func (r *Runner) abortMigration(ctx context.Context) {
	h, err := r.claimedHost(ctx, r.op.From)
	if err != nil {
		r.log.Warn("can't abort the migration", "error", err)
		return
	}
	r.env.abortMigration(ctx, h, r.inst.UUID, r.log)
}

// rollForward finishes a migration that was to be undone but whose guest has arrived. Moving the guest back would be a
// separate migration.
func (r *Runner) rollForward(ctx context.Context, seq Sequence) Outcome {
	r.log.Warn("it has arrived already and is finished instead")
	// Only an ordinary end moves the disks on a dead source to the trash. A cold migration has to commit that the
	// guest has moved before it deletes the source's disks.
	if err := r.stopRevoking(ctx); err != nil {
		return Outcome{End: Lost, Err: err}
	}
	for _, s := range seq.Steps {
		if err := r.runStep(ctx, s); err != nil {
			if ctx.Err() != nil || errors.Is(err, ErrLost) {
				return Outcome{End: Lost, Err: err}
			}
			return Outcome{End: Parked, Err: fmt.Errorf("%s: %w", s.Name, err), Frozen: true}
		}
	}
	moved := r.migratedInstance()
	return r.complete(Outcome{Build: r.result(), Moved: &moved})
}
