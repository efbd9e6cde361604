package operation

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/operation/journal"
	"github.com/novaplan/novaplan/spec"
)

// evacuateSteps start an instance of a dead host on another host, from its disks on shared storage. They rely on the
// operator having fenced the host, and check that again before the start. QEMU's disk lock is never forced, so if the
// host is in fact running the guest, the start fails with an explanation. For disks without one, see shutOut.
func evacuateSteps() []Step {
	return []Step{
		{Name: "look", Does: "Check that the source is fenced and the destination claimed. If the source answers, " +
			"check that the guest is off there. If not, blocklist it in Ceph, or require that its power is off.",
			Is: canEvacuate, Do: doNothing},
		{Name: "disks", Does: "Check that the destination sees every disk.", Is: areDisksVisibleAtDest,
			Do: failDisksInvisible},
		secondHostStep(),
		giveTPMStep(),
		{Name: "define", Does: "Define the domain on the destination with the next generation. If the config " +
			"drive was a file of the source, write a new one first.",
			Is: isEvacueeDefined, Do: defineEvacuee, Undo: undefineEvacuee, Committed: true},
		giveFirmwareStep(),
		{Name: "source", Does: "If the source answers by now, undefine the domain there.", Is: hasLeftFencedSource,
			Do: leaveFencedSource},
		{Name: "start", Does: "Verify leadership and start the guest, unless it should stay off.",
			Is: isEvacuated, Do: startEvacuated},
		{Name: "verify", Does: "Verify that the guest is running.", Is: isEvacuated, Do: ensureRunningAtDest},
	}
}

// canEvacuate reports whether the guest may be started at the destination, or is active there already.
func canEvacuate(ctx context.Context, r *Runner) (bool, error) {
	if r.op.From != r.inst.Host {
		return false, fmt.Errorf("%w: %s is on %s, not on %s", ErrInvalid, r.inst.Address, r.hostName(r.inst.Host),
			r.hostName(r.op.From))
	}
	if _, err := r.storageHost(ctx, r.op.To); err != nil {
		return false, err
	}
	d, err := r.findDomain(ctx, r.op.To, r.inst.Generation+1)
	if err != nil || d != nil && d.Power.Active() {
		return err == nil, err
	}
	if err := r.checkSourceFenced(ctx); err != nil {
		return false, err
	}
	return checkNotMisplaced(ctx, r)
}

// checkSourceFenced fails if the source is no longer fenced, or answers and may be running the guest.
func (r *Runner) checkSourceFenced(ctx context.Context) error {
	if !r.isFenced(r.op.From) {
		return fmt.Errorf("%w: %s is no longer marked as fenced", ErrInvalid, r.hostName(r.op.From))
	}
	d, err := r.findDomain(ctx, r.op.From, r.inst.Generation)
	r.sourceAnswers = err == nil
	switch {
	case err != nil && isSilent(err) && r.op.Kind.FromDead() && r.mayAutostartTwice():
		return fmt.Errorf("%w: %s has libvirt's autostart on %s, which doesn't answer; see %s", ErrInvalid,
			r.inst.Address, r.hostName(r.op.From), advise.Command("fence %s -no-autostart", r.hostName(r.op.From)))
	case err != nil && isSilent(err):
		return r.shutOut(ctx, r.op.From) // A host that is off doesn't answer, but nor does one that is cut off.
	case err != nil:
		return fmt.Errorf("%w: %w", ErrInvalid, err)
	case d != nil && (d.Power.Active() || d.Held):
		return fmt.Errorf("%w: %s is marked as fenced, but answers, and %s runs there",
			ErrInvalid, r.hostName(r.op.From), d.Name)
	}
	return nil
}

// mayAutostartTwice asks the record, because an operator's word may be newer or older than the operation.
func (r *Runner) mayAutostartTwice() bool {
	st := r.env.Record.State()
	in, ok := st.Instances.Get(string(r.addressIn(st)))
	return ok && in.Host == r.op.From && st.MayAutostartTwice(in)
}

func areDisksVisibleAtDest(ctx context.Context, r *Runner) (bool, error) {
	return r.disksExist(ctx, r.op.To, slices.DeleteFunc(r.journal().WithKeptDisks(), r.journal().IsCopied))
}

// hasDriveAtDest reports whether an evacuated guest needs no new config drive, or has it.
func (r *Runner) hasDriveAtDest(ctx context.Context) (bool, error) {
	if !slices.ContainsFunc(r.inst.Disks, r.journal().IsCopied) {
		return true, nil
	}
	return areDisksFetched(ctx, r)
}

func isEvacueeDefined(ctx context.Context, r *Runner) (bool, error) {
	if has, err := r.hasDriveAtDest(ctx); err != nil || !has {
		return false, err
	}
	return isDefinedAtDest(ctx, r)
}

func defineEvacuee(ctx context.Context, r *Runner) error {
	has, err := r.hasDriveAtDest(ctx)
	if err == nil && !has {
		err = r.replaceLooseDrive(ctx)
	}
	if err != nil {
		return err
	}
	return defineAtDest(ctx, r)
}

func (r *Runner) replaceLooseDrive(ctx context.Context) error {
	if err := r.stopRevoking(ctx); err != nil {
		return err
	}
	err := r.createDestFiles(ctx, func(_ int, to state.Disk) error {
		return r.createDisk(ctx, r.refOf(r.op.To, to), to.Format, to.Bytes, Image{})
	})
	if err == nil {
		err = atDest(rewriteConfigDrive)(ctx, r)
	}
	if err != nil {
		return err
	}
	return r.commitStep(ctx, journal.StepCopied+r.lastAttempt())
}

func undefineEvacuee(ctx context.Context, r *Runner) error {
	if err := removeEvacuated(ctx, r); err != nil {
		return err
	}
	return deleteDestFiles(ctx, r)
}

func failDisksInvisible(_ context.Context, r *Runner) error {
	return fmt.Errorf("%s doesn't see all disks of %s in %s", r.hostName(r.op.To), r.inst.Address, r.inst.Pool.Path)
}

// removeEvacuated removes the destination's definition. If the guest is running there, it returns errArrived instead.
func removeEvacuated(ctx context.Context, r *Runner) error {
	d, err := r.findDomain(ctx, r.op.To, r.inst.Generation+1)
	if err != nil {
		return err
	}
	if d != nil && d.Power == hypervisor.PowerRunning {
		return errArrived
	}
	return r.removeDomain(ctx, r.op.To, r.inst.Generation+1)
}

// hasLeftFencedSource reports whether the source has no definition of the guest or doesn't answer. A definition that
// remains is removed when the host comes back, before the host is used again.
func hasLeftFencedSource(ctx context.Context, r *Runner) (bool, error) {
	d, err := r.findDomain(ctx, r.op.From, r.inst.Generation)
	if err != nil && isSilent(err) {
		return true, nil
	}
	return err == nil && d == nil, err
}

// checkFencedOrArrived is checkSourceFenced, unless the guest is active at the destination. It belongs there then, even
// if the source is no longer fenced.
func checkFencedOrArrived(ctx context.Context, r *Runner) error {
	d, err := r.findDomain(ctx, r.op.To, r.inst.Generation+1)
	if err != nil || d != nil && d.Power.Active() {
		return err
	}
	return r.checkSourceFenced(ctx)
}

// leaveFencedSource removes the source's definition.
func leaveFencedSource(ctx context.Context, r *Runner) error {
	if err := checkFencedOrArrived(ctx, r); err != nil {
		return err
	}
	if err := r.undefineDomain(ctx, r.op.From); err != nil && !isUnanswered(err) {
		return err
	}
	if gone, err := hasLeftFencedSource(ctx, r); err != nil || gone {
		return err
	}
	return fmt.Errorf("%s is still defined on %s", r.inst.Domain, r.hostName(r.op.From))
}

// shouldStart reports whether the evacuated guest is to be started: neither the record nor the spec has it stopped.
func (r *Runner) shouldStart() bool {
	want := r.desired.Index.Instances[r.inst.Address]
	return !r.inst.Stopped && r.recordedStop() == nil && (want == nil || want.State != spec.Stopped)
}

func isEvacuated(ctx context.Context, r *Runner) (bool, error) {
	if !r.shouldStart() {
		return true, nil
	}
	d, err := r.findDomain(ctx, r.op.To, r.inst.Generation+1)
	return err == nil && d != nil && d.Power == hypervisor.PowerRunning, err
}

// startEvacuated starts the guest once its disks are unlocked. Network storage keeps the locks of a dead host until its
// lease ends, whereas a host that lives renews them.
func startEvacuated(ctx context.Context, r *Runner) error {
	deadline := time.Now().Add(r.times.Lease)
	for try := 0; ; try++ {
		if err := r.checkSourceFenced(ctx); err != nil {
			return err
		}
		isLast := !time.Now().Before(deadline)
		switch err := startAtDest(ctx, r); {
		case !errors.Is(err, hypervisor.ErrLocked):
			return err
		case isLast:
			return fmt.Errorf("%w: its disk is still locked after %s, so %s may not be off: switch it off, "+
				"or if it is, release its locks on the storage server; then plan again: %w",
				ErrInvalid, r.times.Lease, r.hostName(r.op.From), err)
		case try == 0:
			r.report(planner.Progress{Step: state.StepWarning, Message: fmt.Sprintf(
				"its disk is locked; waiting up to %s for the storage to release the locks of %s",
				r.times.Lease, r.hostName(r.op.From))})
		}
		if err := r.access().Wait(ctx, r.times.Resend); err != nil {
			return err
		}
	}
}

// ensureRunningAtDest is like ensureRunning, for the guest of a dead host.
func ensureRunningAtDest(ctx context.Context, r *Runner) error {
	if err := startEvacuated(ctx, r); err != nil {
		return err
	}
	if runs, err := isEvacuated(ctx, r); err != nil || runs {
		return err
	}
	return fmt.Errorf("%s was started on %s and doesn't run", r.inst.Domain, r.hostName(r.op.To))
}

// isOnFencedHost reports whether the operation concerns only an existing guest on a fenced host. Such an operation is
// abandoned. The guest is then evacuated or waits for its host, and either supersedes the half-finished work.
func (r *Runner) isOnFencedHost() bool {
	if r.inst == nil || r.op.Action == state.Create || r.op.Action == state.Migrate {
		return false
	}
	return r.isFenced(r.inst.Host)
}
