package operation

import (
	"context"
	"errors"
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/mutant"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hostwork"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/operation/journal"
)

// addLayers makes the guest write to new layers. No name is sent twice, so a late call finds an empty file or none, and
// never one that has been merged.
func addLayers(ctx context.Context, r *Runner) error {
	if err := r.guest().MergeLayers(ctx); err != nil { // those of an earlier try
		return err
	}
	if _, err := r.requireDomain(ctx); err != nil {
		return err
	}
	if err := r.checkRoomToMerge(ctx); err != nil {
		return err
	}
	if c := r.copyAtDest(); c != nil {
		if err := r.commitOnce(ctx, stepMarkBelow+c.Mark); err != nil {
			return err
		}
	}
	if err := r.commitStep(ctx, journal.StepLayers+hostwork.NewToken()); err != nil {
		return err
	}
	var layers []hypervisor.Layer
	for i, d := range r.inst.Disks {
		if l, ok := r.journal().SourceLayer(i); ok {
			if err := r.createLayer(ctx, r.refOf(r.op.From, d), l); err != nil {
				return err
			}
			layers = append(layers, hostwork.HostLayer(l))
		}
	}
	h, err := r.claimedHost(ctx, r.op.From)
	if err != nil {
		return err
	}
	if err := h.AddLayers(ctx, r.inst.UUID, layers); errors.Is(err, hypervisor.ErrState) {
		return fmt.Errorf("%w: %s can't move live now: %w", ErrInvalid, r.inst.Address, err)
	} else if err != nil {
		return err
	}
	for _, l := range r.layersBy(r.journal().SourceLayer) {
		l.Needed = true
		if err := r.guest().NoteLayer(ctx, state.NoteLayer{Layer: l}); err != nil {
			return err
		}
	}
	return nil
}

// createLayer records a layer, and creates its empty file over base.
func (r *Runner) createLayer(ctx context.Context, base disk.Ref, l state.Layer) error {
	v, err := r.readFile(ctx, base)
	if err != nil {
		return err
	}
	if err := r.guest().NoteLayer(ctx, state.NoteLayer{Layer: l}); err != nil {
		return err
	}
	below := Image{Path: l.Base, Format: disk.CopyFormat, Bytes: v.Bytes}
	return r.createDisk(ctx, base.Sibling(disk.NameOf(l.Top)), disk.CopyFormat, v.Bytes, below)
}

// undoLayers merges the source's layers. No later run may go forward, because it would count on them.
func undoLayers(ctx context.Context, r *Runner, cause error) error {
	if len(r.guest().RecordedLayers(r.inst.Disks)) == 0 || r.isFenced(r.op.From) {
		return nil
	}
	if err := r.commitUndoCause(ctx, cause); err != nil {
		return err
	}
	if err := r.returnToMarkBelow(ctx); err != nil { // The merge matters more.
		r.log.Warn("the replica may need a full copy", "error", err)
	}
	err := r.guest().MergeLayers(ctx)
	// Nothing can give the guest a merged layer again, so a late deletion is harmless.
	if errors.Is(err, hostwork.ErrMergedFileStays) {
		err = asDefinite(err)
	}
	return r.leaveIfUnmergeable(ctx, err)
}

// stepMarkBelow is followed by the replica's mark at the time when the guest got its layers.
const stepMarkBelow = "mark below "

// returnToMarkBelow saves the replica a full copy. A migration removes the marks of the layers, even if it fails. The
// disks below them keep an earlier one, which sees all that a merge writes.
func (r *Runner) returnToMarkBelow(ctx context.Context) error {
	marks := r.journal().StepsWith(stepMarkBelow)
	if c := r.copyAtDest(); c == nil || len(marks) == 0 || c.Mark == marks[0] || !r.isCommitted("settle") {
		return nil
	}
	return r.replica().Change(ctx, func(n *state.ReplicaNote) { n.Copy.Mark = marks[0] })
}

func settleUnderLayers(ctx context.Context, r *Runner) error {
	if mutant.SkipLastRound {
		_, err := r.replica().Settle(ctx)
		return err
	}
	tops := map[string]string{}
	for _, l := range r.layersBy(r.journal().SourceLayer) {
		tops[l.Base] = l.Top
	}
	if err := r.whileActive(ctx, func(ctx context.Context) error { return r.replica().CatchUp(ctx, tops) }); err != nil {
		return err
	}
	_, err := r.replica().Settle(ctx)
	return err
}

func mergeAtDest(ctx context.Context, r *Runner) error {
	err := r.guest().MergeLayersOn(ctx, r.op.To, r.journal().DestDisks())
	for _, f := range r.journal().Files() {
		if err != nil && f.Latest && f.Of >= 0 && r.journal().MayBeDeleted(f.Ref) {
			return err // The guest must not stay on a layer that may vanish.
		}
	}
	return r.leaveIfUnmergeable(ctx, err)
}

// checkRoomToMerge fails if the destination couldn't merge the layers of a live move, or the source those of one that
// fails. The plan has asked the same, but a host may have changed since.
func (r *Runner) checkRoomToMerge(ctx context.Context) error {
	var bases []disk.Ref
	for _, d := range r.inst.ReplicatedDisks() {
		bases = append(bases, r.refOf(r.op.From, d.Disk))
	}
	if c := r.copyAtDest(); c != nil {
		for _, d := range c.Disks {
			bases = append(bases, disk.At(r.op.To, d.Pool, d.Base))
		}
	}
	for _, base := range bases {
		h, err := r.host(ctx, base.Host)
		if err != nil {
			return err
		}
		forbids, err := hostwork.ForbidsCommits(ctx, h)
		if forbids {
			_, err = r.guest().FindRoomToMerge(ctx, h, base, 0)
		}
		if errors.As(err, new(hostwork.RoomError)) {
			return fmt.Errorf("%w: %w", ErrInvalid, err)
		} else if err != nil {
			return err
		}
	}
	return nil
}
