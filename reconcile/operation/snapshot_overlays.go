package operation

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hostwork"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/operation/journal"
	"github.com/novaplan/novaplan/spec"
)

// An overlay begins as a layer over its disk, which an undo merges like any other. It becomes the disk in the command
// that records the snapshot.

// stepNoOverlays is committed when the host has refused overlays, because it couldn't merge them.
const stepNoOverlays = "no overlays"

// copyInstead begins a snapshot again with full copies, after the host has refused its overlays.
func (r *Runner) copyInstead(ctx context.Context, refusal error) error {
	r.warn(fmt.Sprintf("its disks are copied in full: %v", refusal))
	if err := r.commitStep(ctx, stepNoOverlays); err != nil {
		return err
	}
	return takeParts(ctx, r)
}

// mayOverlay reports whether the disks that were planned for it can get overlays now. The memory of a suspended guest
// belongs to its present files, and a revert to a snapshot of libvirt's or QEMU's would rewrite a base.
func (r *Runner) mayOverlay(ctx context.Context) (bool, error) {
	if r.isCommitted(stepNoOverlays) {
		return false, nil
	}
	if r.op.Snapshot.Overlaid == "" || r.op.Instance == "" {
		return r.op.Snapshot.Overlaid != "", nil
	}
	power, err := r.power(ctx, r.inst.Host)
	if err != nil {
		return false, err
	}
	if st := r.env.Record.State(); power == hypervisor.PowerSaved || !r.inst.TakesOverlays() || st.MayBeDefinedLate(r.inst, st.Time) {
		r.warn(fmt.Sprintf("%s can't go on in overlays now, so its disks are copied in full", r.inst.Address))
		return false, nil
	}
	g, err := r.inspectGuest(ctx)
	if err != nil {
		return false, err
	}
	o := g.Verdict().Obstacles.To(state.CanChangePool, state.CanMirror)
	if o != nil {
		r.warn("its disks are copied in full, because " + o.Why)
	}
	return o == nil, nil
}

// overlaidParts returns the parts of the latest attempt that keep the files of their disks.
func (r *Runner) overlaidParts() []journal.Part {
	if len(r.journal().Attempts()) == 0 {
		return nil
	}
	return slices.DeleteFunc(r.journal().Parts(r.lastAttempt()), func(p journal.Part) bool { return !p.IsBase() })
}

// createPartOverlay creates the empty overlay of a part.
func (r *Runner) createPartOverlay(ctx context.Context, p journal.Part) error {
	if r.op.Instance != "" {
		return r.createLayer(ctx, p.From, p.Layer())
	}
	return r.createDisk(ctx, p.Overlay, p.Format, p.Bytes, Image{Path: p.Path, Format: p.Format, Bytes: p.Bytes})
}

// noteOverlaysNeeded records that the guest writes to its overlays.
func (r *Runner) noteOverlaysNeeded(ctx context.Context) error {
	for _, p := range r.overlaidParts() {
		l := p.Layer()
		l.Needed = true
		if err := r.guest().NoteLayer(ctx, state.NoteLayer{Layer: l}); err != nil {
			return err
		}
	}
	return nil
}

// mergeOverlays takes the guest off the overlays of all attempts.
func (r *Runner) mergeOverlays(ctx context.Context) error {
	if r.op.Instance == "" || r.op.Snapshot.Overlaid == "" {
		return nil
	}
	if r.undoErr != nil { // A seal may be left, and nothing may be written below one.
		r.warn("its overlays stay until their pool works again")
		return nil
	}
	err := r.guest().MergeLayers(ctx)
	if errors.Is(err, hostwork.ErrMergedFileStays) {
		err = asDefinite(err)
	}
	if r.undoing != nil {
		return r.leaveIfUnmergeable(ctx, err)
	}
	return err
}

// sealBase completes the description of a part that keeps its disk's file, which the guest must have left.
func (r *Runner) sealBase(ctx context.Context, p journal.Part, taken *state.SnapshotPart) error {
	h, err := r.storageHostFor(ctx, p.From.Host, p.From.Pool)
	if err != nil {
		return err
	}
	if r.op.Instance != "" {
		d, err := h.GetDomain(ctx, r.inst.UUID)
		if err != nil {
			return err
		}
		if !slices.Contains(d.Disks, p.Overlay.Path()) || d.Next != nil && slices.Contains(d.Next.Disks, p.Path) {
			return fmt.Errorf("%w: the domain has lost the overlay %s", ErrInvalid, p.Overlay.Path())
		}
	}
	v, err := p.From.Get(ctx, h)
	if err != nil {
		return err
	}
	taken.Seal, taken.Overlay, taken.Used = r.lastAttempt(), p.Overlay.Path(), v.Allocated
	return disk.WriteSeal(ctx, h, p.From, taken.Seal)
}

// overlaysStep writes the overlays into the guest's stamp and into the labels of its volumes.
func overlaysStep() Step {
	return Step{
		Name: "overlays", Does: "Write the overlays into the guest's stamp, and move the labels of volumes to them.",
		Do:   func(ctx context.Context, r *Runner) error { return r.nameDiskFiles(ctx, true) },
		Undo: func(ctx context.Context, r *Runner) error { return r.nameDiskFiles(ctx, false) },
	}
}

// nameDiskFiles makes the stamp and the labels name the overlays, or else the files below them.
func (r *Runner) nameDiskFiles(ctx context.Context, areOverlaid bool) error {
	parts, in := r.overlaidParts(), *r.inst
	if len(parts) == 0 || !r.isCommitted(journal.StepCopied+r.lastAttempt()) {
		return nil
	}
	in.Disks, in.Layers = slices.Clone(in.Disks), nil
	for _, p := range parts {
		left := p.Overlay
		if areOverlaid {
			in.Disks[p.Index], left = in.InFile(p.Disk, p.Overlay.Path()), p.From
		}
		var err error
		if p.IsVolume() {
			err = r.moveLabel(ctx, left, in.Host, in.Disks[p.Index])
		} else if !areOverlaid { // It may have the snapshot's label.
			err = r.deleteOldLabel(ctx, p.From)
		}
		if err != nil && (areOverlaid || ctx.Err() != nil || errors.Is(err, ErrLost)) {
			return err
		} else if err != nil { // Without a seal, the label of a snapshot counts for nothing.
			r.warn("a label may be out of date: " + err.Error())
		}
	}
	if r.op.Instance == "" {
		return nil
	}
	stamp, err := r.stamp(&in)
	if err != nil {
		return err
	}
	return r.changeDomain(ctx, in.Host, func(h hypervisor.Host) error {
		if err := h.SetStamp(ctx, in.UUID, stamp); areOverlaid || !errors.Is(err, hypervisor.ErrNotFound) {
			return err
		}
		return nil
	})
}

// readBase returns the file of a part that is a base, if it still holds its snapshot. near is the host that reads a
// shared pool.
func (r *Runner) readBase(
	ctx context.Context, s *state.DiskSnapshot, p state.SnapshotPart, near disk.Ref,
) (at disk.Ref, v hypervisor.Volume, err error) {
	if at = disk.At(s.Host, p.Pool, p.Disk.Path); p.Pool.Shared {
		at.Host = near.Host
	}
	h, err := r.storageHostFor(ctx, at.Host, at.Pool)
	if err == nil {
		v, err = at.Get(ctx, h)
	}
	if err == nil {
		err = disk.CheckSeal(ctx, h, at, p.Seal)
	}
	switch {
	case errors.Is(err, hypervisor.ErrNotFound):
		err = fmt.Errorf("%w: the file of %s is gone: %w", ErrInvalid, s.Address, err)
	case errors.Is(err, disk.ErrUnsealed):
		err = fmt.Errorf("%w: %s was deleted: %w", ErrInvalid, s.Address, err)
	}
	return at, v, err
}

// overlayBase creates a disk of at least some size as an overlay on a base.
func (r *Runner) overlayBase(
	ctx context.Context, s *state.DiskSnapshot, p state.SnapshotPart, at disk.Ref, bytes int64,
) error {
	base, v, err := r.readBase(ctx, s, p, at)
	if err != nil {
		return err
	}
	if err := r.checkChain(ctx, s.Address, base, v); err != nil {
		return err
	}
	return r.createDisk(ctx, at, p.Disk.Format, max(bytes, v.Bytes),
		Image{Path: base.Path(), Format: p.Disk.Format, Bytes: v.Bytes})
}

// checkChain fails if a file is missing in its pool that the file v of a snapshot stands on.
func (r *Runner) checkChain(ctx context.Context, snapshot spec.Address, at disk.Ref, v hypervisor.Volume) (err error) {
	for n := 0; err == nil && n <= state.MaxBases && disk.PoolPathOf(v.BackingPath) == at.Pool.Path; n++ {
		file := v.BackingPath
		if v, err = r.readFile(ctx, at.Backing(v)); errors.Is(err, hypervisor.ErrNotFound) {
			return fmt.Errorf("%w: %s stands on %s, which is gone", ErrInvalid, snapshot, file)
		}
	}
	return err
}
