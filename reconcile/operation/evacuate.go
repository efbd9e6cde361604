package operation

import (
	"context"
	"errors"
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// evacuateSteps start an instance of a dead host elsewhere, from its own disks on shared storage. That the host is off
// is somebody's recorded word, which is asked for again before the start. QEMU's lock on the disk is never forced:
// where the word is wrong, the start fails, and says so.
func evacuateSteps() []Step {
	return []Step{
		{Name: "look", Does: "Read the word that the host is off, the destination's claim, and, " +
			"should the host answer, that the guest is off there.",
			Is: evacuable, Do: nothing},
		{Name: "disks", Does: "Check that the destination sees every disk.", Is: disksSeenThere, Do: disksUnseen},
		{Name: "define", Does: "Define it at the destination with the next generation, and commit that.",
			Is: definedThere, Do: defineThere, Undo: removeEvacuated, Committed: true},
		{Name: "source", Does: "Should the host answer by now, remove the definition there.", Is: leftBehind,
			Do: leaveFenced},
		{Name: "start", Does: "Verify leadership and start it at the destination, unless it is to be off.",
			Is: evacuated, Do: startEvacuated},
		{Name: "verify", Does: "Read back that it runs.", Is: evacuated, Do: verifyEvacuated},
	}
}

// evacuable reports that nothing speaks against starting the guest elsewhere. What runs there already is past that
// question.
func evacuable(ctx context.Context, j *Job) (bool, error) {
	if j.op.From != j.inst.Host {
		return false, fmt.Errorf("%w: %s is on %s, not on %s", ErrInvalid, j.inst.Address, j.hostName(j.inst.Host),
			j.hostName(j.op.From))
	}
	if _, err := j.storage(ctx, j.op.To); err != nil {
		return false, err
	}
	d, err := j.own(ctx, j.op.To, j.inst.Generation+1)
	if err != nil || d != nil && d.Power.Active() {
		return err == nil, err
	}
	if err := j.stillOff(ctx); err != nil {
		return false, err
	}
	return notAstray(ctx, j)
}

// stillOff fails unless the source is said to be off, and doesn't say otherwise itself.
func (j *Job) stillOff(ctx context.Context) error {
	if !j.saidOff(j.op.From) {
		return fmt.Errorf("%w: %s isn't said to be off any more", ErrInvalid, j.hostName(j.op.From))
	}
	d, err := j.own(ctx, j.op.From, j.inst.Generation)
	switch {
	case err != nil && silent(err):
		return nil // as a host that is off does
	case err != nil:
		return fmt.Errorf("%w: %w", ErrInvalid, err)
	case d != nil && (d.Power.Active() || d.Held):
		return fmt.Errorf("%w: %s is said to be off, but answers, and %s runs there",
			ErrInvalid, j.hostName(j.op.From), d.Name)
	}
	return nil
}

func disksSeenThere(ctx context.Context, j *Job) (bool, error) {
	return j.hasVolumes(ctx, j.op.To, j.inst.Disks)
}

func disksUnseen(_ context.Context, j *Job) error {
	return fmt.Errorf("%s doesn't see all disks of %s in %s", j.hostName(j.op.To), j.inst.Address, j.inst.Pool.Path)
}

// removeEvacuated takes the definition back, unless the guest runs by it: then it stays there.
func removeEvacuated(ctx context.Context, j *Job) error {
	d, err := j.own(ctx, j.op.To, j.inst.Generation+1)
	if err != nil {
		return err
	}
	if d != nil && d.Power == hypervisor.PowerRunning {
		return errArrived
	}
	return j.remove(ctx, j.op.To, j.inst.Generation+1)
}

// leftBehind reports that the source has no definition of the guest, as far as it says anything. What it keeps because
// it is silent is removed when it is back, before anything else happens there.
func leftBehind(ctx context.Context, j *Job) (bool, error) {
	d, err := j.own(ctx, j.op.From, j.inst.Generation)
	if err != nil && silent(err) {
		return true, nil
	}
	return err == nil && d == nil, err
}

func leaveFenced(ctx context.Context, j *Job) error {
	if err := j.stillOff(ctx); err != nil {
		return err
	}
	if err := j.undefine(ctx, j.op.From); err != nil && !silent(err) {
		return err
	}
	if gone, err := leftBehind(ctx, j); err != nil || gone {
		return err
	}
	return fmt.Errorf("%s is still defined on %s", j.inst.Domain, j.hostName(j.op.From))
}

// comesUp reports whether the guest is to be started: it ran, and nothing else is wanted now.
func (j *Job) comesUp() bool {
	want := j.desired.Index.Instances[j.inst.Address]
	return !j.inst.Stopped && (want == nil || want.State != spec.Stopped)
}

func evacuated(ctx context.Context, j *Job) (bool, error) {
	if !j.comesUp() {
		return true, nil
	}
	d, err := j.own(ctx, j.op.To, j.inst.Generation+1)
	return err == nil && d != nil && d.Power == hypervisor.PowerRunning, err
}

func startEvacuated(ctx context.Context, j *Job) error {
	if err := j.stillOff(ctx); err != nil {
		return err
	}
	err := startThere(ctx, j)
	if errors.Is(err, hypervisor.ErrLocked) {
		return fmt.Errorf(
			"%w: something still writes its disk, so %s may not be off: switch it off, then plan again: %w",
			ErrInvalid, j.hostName(j.op.From), err)
	}
	return err
}

func verifyEvacuated(_ context.Context, j *Job) error {
	return fmt.Errorf("%s was started on %s and doesn't run", j.inst.Domain, j.hostName(j.op.To))
}

// onDeadHost reports whether the operation is about a guest on a host that is said to be off, and about nothing
// elsewhere. It is given up: the guest is evacuated, or waits for its host, and what is left half done there is older
// than either.
func (j *Job) onDeadHost() bool {
	if j.inst == nil || j.op.Action == state.Create || j.op.Action == state.Migrate {
		return false
	}
	return j.saidOff(j.inst.Host)
}
