package operation

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/disk/newest"
	"github.com/novaplan/novaplan/reconcile/operation/journal"
)

// liveOntoReplicaSteps are liveSteps for a guest whose replica is at the destination. The guest writes to layers from
// one instant on, the replica gets all that it wrote before, and the hypervisor copies only the layers.
func liveOntoReplicaSteps() []Step {
	steps := insertBefore(liveSteps(), "prepare", catchUpStep(),
		Step{Name: "layer", Does: "Lay an empty layer over each replicated disk, and make the guest write to that. " +
			"An undo merges the layers into the disks.",
			Do: addLayers, Undo: func(ctx context.Context, r *Runner) error { return undoLayers(ctx, r, r.undoing) },
			Committed: true},
		Step{Name: "settle", Does: "Send the replica what the guest wrote before it got its layers, and merge that.",
			Do: settleUnderLayers, Committed: true})
	steps = insertBefore(steps, "clean",
		Step{Name: "merge", Does: "Merge the layers at the destination into the replica's files, which are now the disks.",
			Record: settleOnDest, Do: mergeAtDest})
	return append(steps, handOverStep())
}

// coldOntoReplicaSteps are coldSteps for a guest whose replica is at the destination. Its copy is a last round.
func coldOntoReplicaSteps() []Step {
	return append(insertBefore(coldSteps(), "was-on", catchUpStep()), handOverStep())
}

func insertBefore(steps []Step, name string, more ...Step) []Step {
	return slices.Insert(steps, slices.IndexFunc(steps, func(s Step) bool { return s.Name == name }), more...)
}

func catchUpStep() Step {
	return Step{Name: "catch-up", Committed: true,
		Does: "Bring the replica up to date while the guest runs, and compare it with the disks if the plan says so.",
		Do: func(ctx context.Context, r *Runner) error {
			if why := r.inst.WhyNotOntoReplica(&r.op); why != "" {
				return fmt.Errorf("%w: %s can't move onto its replica, because %s; plan again", ErrInvalid, r.inst.Address, why)
			}
			switch off, err := isOff(ctx, r); {
			case err != nil:
				return err
			case !off || r.op.Kind == state.Live:
				return r.whileActive(ctx, r.catchUpAndCompare)
			case r.op.Compares:
				return r.catchUpAndCompare(ctx)
			}
			return nil
		}}
}

func handOverStep() Step {
	return Step{Name: "hand-over", Does: "Make the source's disks the replica if the guest hasn't used them since it " +
		"left. Otherwise they go to the trash.", Do: handOverReplica}
}

// catchUpAndCompare brings the replica up to date, and compares it with the disks if the operation says so.
func (r *Runner) catchUpAndCompare(ctx context.Context) error {
	if r.op.Compares {
		return r.replica().CatchUpAndCompare(ctx, r.op.Started, r.copyAtDest)
	}
	return r.replica().CatchUp(ctx, nil)
}

// whileActive runs rounds, but fails as soon as the guest has stopped. A round can take hours, and a guest isn't
// restarted while its migration is open.
func (r *Runner) whileActive(ctx context.Context, rounds func(context.Context) error) error {
	const interval = 5 * time.Second
	stopped := fmt.Errorf("%w: %s is no longer running on %s; plan again", ErrInvalid, r.inst.Address,
		r.hostName(r.op.From))
	if off, err := isOff(ctx, r); err != nil || off {
		return cmp.Or(err, stopped)
	}
	h, err := r.host(ctx, r.op.From)
	if err != nil {
		return err
	}
	during, cancel := context.WithCancelCause(ctx)
	var watch sync.WaitGroup
	uuid := r.inst.UUID
	watch.Go(func() {
		tick := time.NewTicker(interval)
		defer tick.Stop()
		for {
			select {
			case <-during.Done():
				return
			case <-tick.C:
				if d, err := h.GetDomain(during, uuid); err == nil && !d.Power.Active() {
					cancel(stopped)
				}
			}
		}
	})
	err = rounds(during)
	cancel(nil)
	watch.Wait()
	if err != nil && context.Cause(during) == stopped {
		return stopped
	}
	return err
}

// chooseBases commits which files of the replica become the disks in the latest attempt of a migration onto it.
func (r *Runner) chooseBases(ctx context.Context) error {
	if !r.op.MovesOntoReplica() {
		return nil
	}
	if r.op.Kind == state.Cold {
		if err := r.catchUpWhileOff(ctx); err != nil {
			return err
		}
	}
	c := r.copyAtDest()
	hasLayer := func(d state.ReplicaDisk) bool { return d.Layer != "" }
	if !c.Covers(r.inst.ReplicatedDisks()) || c.IsInDoubt() || slices.ContainsFunc(c.Disks, hasLayer) {
		return fmt.Errorf("%w: the replica of %s has changed; plan again", ErrInvalid, r.inst.Address)
	}
	for _, d := range r.inst.ReplicatedDisks() {
		if err := r.commitOnce(ctx, journal.BaseStep(d.Index, c.DiskOf(d.Path).Base)); err != nil {
			return err
		}
	}
	if r.op.Kind == state.Cold {
		return r.commitStep(ctx, state.StepBasesOffered+r.lastAttempt())
	}
	return nil
}

// copyAtDest returns the copy that the record has now at the destination, or nil.
func (r *Runner) copyAtDest() *state.ReplicaCopy {
	st := r.env.Record.State()
	op, isOpen := st.Operations.Get(r.op.ID) // It has the host's present address.
	if replica := st.ReplicaOf(r.inst); isOpen && replica != nil && replica.Copy != nil && replica.Copy.Host == op.To {
		return replica.Copy
	}
	return nil
}

// catchUpWhileOff makes the replica's bases equal to the disks, and takes the fingerprints of the disks. A round
// changes them by its mark, so they are taken afterwards, and the host must show that the guest was off throughout.
func (r *Runner) catchUpWhileOff(ctx context.Context) error {
	h, err := r.host(ctx, r.op.From)
	if err != nil {
		return err
	}
	before, err := r.idleMark(ctx, h, r.op.From)
	if err != nil {
		return err
	}
	if err := r.commitOnce(ctx, stepSendingPrefix+r.lastAttempt()); err != nil {
		return err
	}
	if err := r.replica().CatchUp(ctx, nil); err != nil {
		return err
	}
	if _, err := r.replica().Settle(ctx); err != nil {
		return err
	}
	for _, d := range r.inst.ReplicatedDisks() {
		if err := r.takeFingerprint(ctx, r.refOf(r.op.From, d.Disk)); err != nil {
			return err
		}
	}
	if after, err := r.idleMark(ctx, h, r.op.From); err != nil || after == before {
		return err
	}
	return fmt.Errorf("%s has run on %s while its disks were copied", r.inst.Domain, r.hostName(r.op.From))
}

// markOfMove names the mark that has the guest's writes at the destination, for the first round from there.
func (r *Runner) markOfMove() string { return (&state.ReplicaRound{Token: r.lastAttempt()}).Mark() }

// prepareBase sets the mark in the file that the guest will write to in place of disk i: the base, or a new layer.
func (r *Runner) prepareBase(ctx context.Context, i int, to state.Disk) error {
	base, file := r.refOf(r.op.To, to), to.Path
	if l, ok := r.journal().DestLayer(i); ok {
		l.Needed, file = true, l.Top
		if err := r.createLayer(ctx, base, l); err != nil {
			return err
		}
	}
	h, err := r.claimedHost(ctx, r.op.To)
	if err != nil {
		return err
	}
	if err := h.MarkFile(ctx, r.inst.UUID, file, r.markOfMove()); err != nil || r.op.Kind == state.Live {
		return err
	}
	return r.takeFingerprint(ctx, base)
}

// giveBasesBack ends the claim of a cold migration's latest attempt on the replica's bases, whose domain is gone. If
// the guest may have run on them, they are no replica any more, and go to the trash.
func (r *Runner) giveBasesBack(ctx context.Context) error {
	if r.op.Kind != state.Cold || !r.op.HasOfferedBases() {
		return nil
	}
	if err := r.dropWrittenBases(ctx); err != nil {
		return err
	}
	return r.commitStep(ctx, state.StepBasesBack+r.lastAttempt())
}

// handOverReplica finds out whether the source's disks, with their layers, are as the guest has left them.
func handOverReplica(ctx context.Context, r *Runner) error {
	c := r.copyAtDest()
	if c == nil || r.isGivenUp(r.op.From) {
		return nil
	}
	old := r.observeMigration(ctx, r.op.To).Old
	if old.Err != nil || old.Domain != newest.Absent || old.Written != newest.No || old.Revived {
		return old.Err
	}
	left := &state.ReplicaCopy{Host: r.op.From, At: c.At, Mark: r.markOfMove()}
	for _, d := range r.inst.ReplicatedDisks() {
		layer, _ := r.journal().SourceLayer(d.Index)
		copied := state.ReplicaDisk{
			Of: r.journal().DestDisks()[d.Index].Path, Pool: r.inst.PoolOf(d.Disk), Base: d.Path, Layer: layer.Top,
			Bytes: c.DiskOf(d.Path).Bytes, Compared: c.DiskOf(d.Path).Compared, Comparing: c.DiskOf(d.Path).Comparing,
		}
		for _, file := range slices.Compact([]string{d.Path, cmp.Or(layer.Top, d.Path)}) { // The last one's counts.
			fingerprint, err := r.access().Fingerprint(ctx, disk.At(r.op.From, copied.Pool, file))
			if fingerprint == "" || r.env.Record.State().HasInTrash(r.op.From, copied.Pool, file) {
				return err
			}
			copied.Fingerprint = fingerprint
		}
		left.Disks = append(left.Disks, copied)
	}
	r.leftReplica = left
	return nil
}

// finishWithoutDest completes a migration onto a replica whose destination was fenced after the guest had arrived. The
// guest can then be started on the disks that it has left. It reports false if those aren't fit for that.
func (r *Runner) finishWithoutDest(ctx context.Context, s Sides) (Outcome, bool) {
	if s.Old.Err != nil || handOverReplica(ctx, r) != nil || r.leftReplica == nil {
		return Outcome{}, false
	}
	if err := r.stopRevoking(ctx); err != nil {
		return Outcome{End: Lost, Err: err}, true
	}
	for _, d := range r.inst.AttachedVolumes() {
		if r.deleteOldLabel(ctx, r.refOf(r.op.From, d)) != nil {
			return Outcome{}, false
		}
	}
	if deleteOldFiles(ctx, r) != nil {
		return Outcome{}, false
	}
	return r.complete(Outcome{Build: r.result()}), true
}
