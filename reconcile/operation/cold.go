package operation

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/mutant"
	"github.com/novaplan/novaplan/reconcile/disk/newest"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// coldSteps migrate a guest that is off, shutting it down first if necessary. The source's definition is removed before
// the destination's is started. The source's disks are deleted only once the guest is at the destination.
func coldSteps() []Step {
	return []Step{
		{Name: "look", Does: "Check both hosts' claims and read the domain on both.",
			Record: settleOnDest, Is: canMigrateCold, Do: doNothing},
		separateStorageStep(),
		sameStorageStep(),
		checkFoundStep(),
		stayOffStep(),
		wasOnStep(),
		shutdownStep(isOff),
		cutStep(),
		{Name: "copy", Does: "Copy the local disks and verify the copies. Copy again if the guest has written since. " +
			"A revert takes the disks that the destination has kept, and copies only volumes and the config drive.",
			Is: areDisksCopied, Do: copyDisks, Undo: deleteDestFiles, Committed: true},
		copyTPMStep(),
		autostartStep(),
		{Name: "define", Does: "Define the domain on the destination with the next generation.",
			Is: needsNoDefinition, Do: defineAtDest, Undo: removeAtDest, Committed: true},
		copyFirmwareStep(),
		trialStep(),
		{Name: state.StepMoved, Does: "Undefine the domain on the source and verify that it is gone.",
			Do: leaveSource, Committed: true, Final: true},
		{Name: "start", Does: "Verify leadership and start the guest if it was running. If the destination refuses " +
			"despite the trial, the guest stays there, stopped.",
			Is: isRestartedAtDest, Do: startMigrated},
		{Name: "clean", Does: "Delete the source's local disks, unless they are to be retained. Volumes, and " +
			"the disks of a guest that is reverted, is adopted or has no config drive, go to the trash.",
			Do: cleanSource},
	}
}

// canMigrateCold is canMigrate, and also requires that the state of both ends permits a cold migration.
func canMigrateCold(ctx context.Context, r *Runner) (bool, error) {
	if ok, err := canMigrate(ctx, r); err != nil || !ok || r.isGivenUp(r.op.From) {
		return ok, err
	}
	if err := r.checkKeptDisks(ctx); err != nil {
		return false, err
	}
	if lost, err := r.isLostAtDest(ctx); err != nil || lost {
		return lost, err
	}
	if !r.isCommitted(stepLeaving) && r.isSuspendedOn(ctx, r.op.From, r.inst.Generation) {
		return false, r.suspendedError()
	}
	verdict, err := r.judgeEnds(ctx)
	if err != nil {
		return false, err
	}
	if verdict == Undo {
		return false, fmt.Errorf("%w: %s is neither off nor running at %s",
			ErrInvalid, r.inst.Address, r.hostName(r.op.From))
	}
	if !r.hasCompleteCopy() {
		return true, nil
	}
	s := r.observeMigration(ctx)
	if s.err() != nil || s.isUndecided() {
		return false, r.freezeError(s)
	}
	return true, nil
}

// wasOnStep precedes a shutdown. It commits that the guest was running, so that a failed operation restarts it.
func wasOnStep() Step {
	return Step{Name: "was-on",
		Does:   "Record whether the guest is running, so that it is restarted even after a failure.",
		Record: commitWasOn, Do: doNothing, Undo: restartIfWasOn}
}

// commitWasOn commits the step "was-on" if the guest is running, or was shut down for this operation.
func commitWasOn(ctx context.Context, r *Runner) error {
	if r.isCommitted("was-on") {
		return nil
	}
	if p, err := r.power(ctx, r.op.From); err != nil || !p.Active() && !r.op.WasOn {
		return err
	}
	return r.commitOnce(ctx, "was-on")
}

// restartIfWasOn starts a guest that a failed operation shut down. A guest that was asked to shut down and is still
// running would go off later, so restartIfWasOn waits for that first.
func restartIfWasOn(ctx context.Context, r *Runner) error {
	if !r.isCommitted("was-on") {
		return nil
	}
	p, err := r.power(ctx, r.op.From)
	if err == nil && p == hypervisor.PowerRunning && r.shutdownSent {
		if err := r.shutdownWithin(ctx, r.shutdownTimeout); err != nil {
			return err
		}
		p, err = r.power(ctx, r.op.From)
	}
	if err != nil || p.Active() || p == "" {
		return err
	}
	err = r.startDomain(ctx)
	if err == nil || isUnanswered(err) || errors.Is(err, ErrLost) {
		return err
	}
	r.log.Warn("the guest can't be started again: it stays off", "instance", string(r.inst.Address),
		"error", err)
	return nil
}

func isDefinedAtDest(ctx context.Context, r *Runner) (bool, error) {
	d, err := r.findDomain(ctx, r.op.To, r.inst.Generation+1)
	if err != nil || d == nil || !mutant.DropGeneration && d.Stamp.Generation != r.inst.Generation+1 {
		return false, err
	}
	return r.usesThroughOverlays(ctx, r.op.To, d, r.usesDestDisks)
}

// needsNoDefinition leaves a domain that was removed after the move to the next plan. It may be on a third host.
func needsNoDefinition(ctx context.Context, r *Runner) (bool, error) {
	if lost, err := r.isLostAtDest(ctx); err != nil || lost {
		return lost, err
	}
	return isDefinedAtDest(ctx, r)
}

func defineAtDest(ctx context.Context, r *Runner) error {
	moved := r.migratedInstance()
	def, err := r.definitionOn(ctx, &moved)
	if err == nil && moved.Found != nil && r.op.Kind == state.Cold {
		err = r.takeSourceDocument(ctx, &def)
	}
	if err != nil {
		return err
	}
	h, err := r.claimedHost(ctx, r.op.To)
	if err != nil {
		return err
	}
	return r.sendDefinition(ctx, h, def)
}

// removeAtDest undoes defineAtDest. It returns errArrived if the destination's definition is or may become the only
// one, or if the guest has run there.
func removeAtDest(ctx context.Context, r *Runner) error {
	s := r.observeMigration(ctx)
	switch answer, source := s.Judge(), s.Old.Found; {
	case r.inst.NeedsCopy() && s.isLostAtSource():
		if !r.hasCompleteCopy() {
			return nil
		}
		return r.commitOnce(ctx, stepUnusedPrefix+r.lastAttempt())
	case s.Stage == newest.Current:
		return errArrived
	case s.Old.Domain == newest.Absent && s.New.Found != nil && r.isCommitted(stepLeaving),
		s.Stage == newest.Switching && s.Old.Domain == newest.Off && s.New.Found != nil: // Its removal may be in flight.
		return errArrived
	case s.Old.Err != nil && !s.Old.IsInUse() && s.Stage != newest.Copying: // The copies may be all that is left.
	case source != nil && (answer == newest.Old || errors.Is(s.New.Err, ErrForeign)):
		return r.removeDomain(ctx, r.op.To, r.inst.Generation+1)
	case source != nil && answer == newest.New && s.err() == nil:
		return errArrived
	case s.Old.Domain == newest.Absent:
		if there, err := isDefinedAtDest(ctx, r); err != nil || there {
			return cmp.Or(err, errArrived)
		}
	}
	return r.freezeError(s)
}

// leaveSource commits these steps. If the answer to removing the source's definition is lost, the outcome is unknown.
// The destination's definition is therefore kept from the first call on, unless that call was clearly refused.
const (
	stepLeaving        = "leaving"
	stepLeavingRefused = "leaving refused"
)

// leaveSource removes the source's definition. From here on the guest belongs to the destination.
func leaveSource(ctx context.Context, r *Runner) error {
	there, err := isDefinedAtDest(ctx, r)
	if err != nil {
		return err
	}
	if !there {
		return fmt.Errorf("%w: %s is not defined on %s", ErrFrozen, r.inst.Address, r.hostName(r.op.To))
	}
	s := r.observeMigration(ctx)
	d := s.Old.Found
	switch {
	case s.err() != nil || s.isUndecided():
		return r.freezeError(s)
	case s.Old.Domain == newest.Suspended:
		return r.suspendedError()
	case !s.AllowsSwitch():
		return fmt.Errorf("%s has run on %s since its disks were copied", r.inst.Domain, r.hostName(r.op.From))
	case d == nil:
		return nil
	}
	if current, err := isTPMCopied(ctx, r); err != nil || !current {
		return cmp.Or(err, fmt.Errorf("%s has run on %s since its TPM was copied", d.Name, r.hostName(r.op.From)))
	}
	h, err := r.claimedHost(ctx, r.op.From)
	if err != nil {
		return err
	}
	if err := r.undefineSource(ctx, h); err != nil {
		return err
	}
	if gone, err := r.findDomain(ctx, r.op.From, r.inst.Generation); err != nil || gone == nil {
		return err
	}
	return fmt.Errorf("%s is still defined on %s", d.Name, r.hostName(r.op.From))
}

// undefineSource removes the source's definition, after committing that it is about to.
func (r *Runner) undefineSource(ctx context.Context, h hypervisor.Host) error {
	first := !r.isCommitted(stepLeaving)
	if first {
		if err := r.commitStep(ctx, stepLeaving); err != nil {
			return err
		}
	}
	err := h.UndefineDomain(ctx, r.inst.UUID)
	switch {
	case err == nil, errors.Is(err, hypervisor.ErrNotFound):
		return nil
	case first && !isUnanswered(err):
		return errors.Join(err, r.commitStep(ctx, stepLeavingRefused))
	}
	return err
}

func isRestartedAtDest(ctx context.Context, r *Runner) (bool, error) {
	if !r.isCommitted("was-on") {
		return true, nil
	}
	d, err := r.findDomain(ctx, r.op.To, r.inst.Generation+1)
	return err == nil && d != nil && d.Power == hypervisor.PowerRunning, err
}

func startAtDest(ctx context.Context, r *Runner) error {
	if err := atDest(checkNoFormerDisk)(ctx, r); err != nil {
		return err
	}
	return r.startOn(ctx, r.op.To)
}

// startMigrated starts the guest at the destination, where it now belongs. A permanent refusal ends the migration,
// because an open operation would block all other work on the instance.
func startMigrated(ctx context.Context, r *Runner) error {
	s := r.observeMigration(ctx)
	if isSilent(s.Old.Err) && !s.Old.Revived { // A source that has just fallen silent must not keep the guest off.
		s = s.assumingSourceOff()
	}
	if err := r.settle(ctx, s); err != nil {
		return err
	}
	if d := s.New.Found; d != nil {
		if uses, err := r.usesThroughOverlays(ctx, r.op.To, d, r.usesDestDisks); !uses { // The next run defines it again.
			return cmp.Or(err,
				fmt.Errorf("an earlier definition of %s has reached %s late", r.inst.Address, r.hostName(r.op.To)))
		}
	}
	err := startAtDest(ctx, r)
	if err == nil || isUnanswered(err) || !isHostSpecific(err) || errors.Is(err, ErrForeign) {
		return err
	}
	r.log.Warn("the destination doesn't start it", "error", err)
	if lost, _ := r.isLostAtDest(ctx); lost {
		err = r.lostDomainError(r.op.To)
	}
	r.startErr = err
	return nil
}
