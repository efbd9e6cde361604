package operation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// A layer has writes that are nowhere else, and can outlast the migration that made it. So the record names it with
// its instance, and only mergeLayer gets rid of one that the guest may need.

// errStaysOnLayer means that a layer couldn't be merged, and that the guest's domain is known to have it still.
var errStaysOnLayer = errors.New("the guest stays on that layer")

// errMergedFileStays means that a layer has just been merged, and that only the deletion of its file has failed. The
// record still names the layer, so the next round or operation removes it.
var errMergedFileStays = errors.New("it is merged, but its file is left")

// recordedLayers returns the layers that the record has now over any of some disks.
func (r *Runner) recordedLayers(disks []state.Disk) []state.Layer {
	in, ok := r.instanceIn(r.env.Record.State())
	if !ok {
		return nil
	}
	return in.LayersOn(disks)
}

// noteLayer commits a note about a layer of the instance.
func (r *Runner) noteLayer(ctx context.Context, note state.NoteLayer) error {
	note.Epoch, note.Instance, note.UUID = r.op.Epoch, r.address(), r.inst.UUID
	return r.commit(ctx, state.Command{NoteLayer: &note})
}

// lookBelowLayers names the disks in a domain that has our layers over them, so that the rules about a guest's disks
// needn't know of layers. At the destination of a migration, only those of its latest attempt count.
func (r *Runner) lookBelowLayers(host spec.Address, d *hypervisor.Domain) {
	var layers []state.Layer
	if host == r.inst.Host {
		layers = r.recordedLayers(r.inst.Disks)
	} else if r.op.MovesOntoReplica() {
		layers = r.layersBy(r.journal().DestLayer)
	}
	if len(layers) == 0 {
		return
	}
	d.Disks = state.BelowLayers(d.Disks, layers)
	if d.Next != nil {
		d.Next = new(*d.Next)
		d.Next.Disks = state.BelowLayers(d.Next.Disks, layers)
	}
}

// layersBy returns the layers that layerOf gives for the instance's disks.
func (r *Runner) layersBy(layerOf func(i int) (state.Layer, bool)) (all []state.Layer) {
	for i := range r.inst.Disks {
		if l, ok := layerOf(i); ok {
			all = append(all, l)
		}
	}
	return all
}

// mergeLeftLayers begins an operation by merging the layers that an earlier one has left, unless it needs no disks. A
// guest is started on those that can't be merged.
func (r *Runner) mergeLeftLayers(ctx context.Context) error {
	if r.op.Instance == "" || r.journal().HasSteps() || r.op.Kind.FromDead() || r.rules().NeedsNoDisks {
		return nil
	}
	if err := r.mergeLayers(ctx); r.op.Action != state.StartUp || !errors.Is(err, errStaysOnLayer) {
		return err
	}
	return nil
}

// mergeLayers merges the layers over the instance's recorded disks.
func (r *Runner) mergeLayers(ctx context.Context) error {
	in, ok := r.instanceIn(r.env.Record.State())
	if !ok {
		return nil
	}
	return r.mergeLayersOn(ctx, in.Host, in.Disks)
}

// mergeLayersOn merges the layers over some disks. It returns errStaysOnLayer or errMergedFileStays only if nothing
// worse is wrong with any.
func (r *Runner) mergeLayersOn(ctx context.Context, host spec.Address, disks []state.Disk) (failure error) {
	for _, d := range disks {
		for _, l := range r.recordedLayers([]state.Disk{d}) {
			if err := r.mergeLayer(ctx, host, d, l); err != nil {
				failure = fmt.Errorf("merging %s on %s into its disk: %w", l.Top, r.hostName(host), err)
				if !isAnyOf(err, errStaysOnLayer, errMergedFileStays) {
					return failure
				}
			}
		}
	}
	return failure
}

// leaveIfUnmergeable turns a definite failure of a merge into a warning. The guest loses nothing on its layer, and an
// open operation would keep all others from it.
func (r *Runner) leaveIfUnmergeable(ctx context.Context, err error) error {
	if err == nil || ctx.Err() != nil || isUnanswered(err) || isAnyOf(err, ErrFrozen, ErrLost, ErrAhead, ErrForeign) {
		return err
	}
	r.warn(fmt.Sprintf("%v; a later operation or round tries again", err))
	return nil
}

// mergeLayer writes a layer into its disk if the guest has it, deletes it, and has the record forget it.
func (r *Runner) mergeLayer(ctx context.Context, host spec.Address, d state.Disk, l state.Layer) error {
	top := r.refOf(host, d).Sibling(disk.NameOf(l.Top))
	merged, err := r.commitLayer(ctx, host, l)
	if err == nil && !merged {
		var isSpare bool
		if isSpare, err = r.judgeUnusedLayer(ctx, top, l); err == nil && !isSpare {
			file := &state.HostedDisk{Host: host, Pool: r.inst.PoolOf(d), Disk: l.Over(d)}
			return r.noteLayer(ctx, state.NoteLayer{Layer: l, Gone: true, Trash: file})
		}
	}
	if err != nil {
		return err
	}
	if err := r.deleteLayer(ctx, top); err != nil {
		if merged && !isAnyOf(err, ErrFrozen, ErrLost, ErrAhead, ErrForeign) {
			return fmt.Errorf("%w: %w", errMergedFileStays, err)
		}
		return err
	}
	// A late call may have given the guest the layer just before its deletion. From now on, none finds the file.
	if _, err := r.commitLayer(ctx, host, l); err != nil {
		return fmt.Errorf("%w: a late call may have given the guest the deleted file: %w", ErrFrozen, err)
	}
	return r.noteLayer(ctx, state.NoteLayer{Layer: l, Gone: true})
}

// commitLayer merges a layer that the guest's domain has as a disk, and reports whether it had.
func (r *Runner) commitLayer(ctx context.Context, host spec.Address, l state.Layer) (merged bool, err error) {
	h, err := r.claimedHost(ctx, host)
	if err != nil {
		return false, err
	}
	d, err := h.GetDomain(ctx, r.inst.UUID)
	switch {
	case errors.Is(err, hypervisor.ErrNotFound):
		return false, nil
	case err != nil:
		return false, err
	case !slices.Contains(d.Disks, l.Top) && (d.Next == nil || !slices.Contains(d.Next.Disks, l.Top)):
		return false, nil
	case d.Power == hypervisor.PowerSaved:
		return false, fmt.Errorf("%w: %w while it is suspended; resume it first", ErrInvalid, errStaysOnLayer)
	}
	if err := r.checkStamp(d, r.inst.Generation+1, host); err != nil {
		return false, err
	}
	if err := h.EndCopy(ctx, r.inst.UUID); err != nil {
		return false, err
	}
	if !slices.Contains(d.Disks, l.Top) { // Only the definition has it, so the call merges nothing.
		return false, h.CommitLayer(ctx, r.inst.UUID, hostLayer(l), r.reportMerging)
	}
	if err := r.releaseLayer(ctx, l); err != nil {
		return false, err
	}
	err = r.commitWhileRoomLasts(ctx, h, host, &d, l)
	if err == nil || isUnanswered(err) {
		return err == nil, err
	}
	return false, r.keepLayer(ctx, h, l, err)
}

func hostLayer(l state.Layer) hypervisor.Layer { return hypervisor.Layer{Base: l.Base, Top: l.Top} }

func (r *Runner) reportMerging(job hypervisor.JobProgress) { r.reportBytes("merging", job) }

// keepLayer notes that the guest needs a layer whose merge has failed, because its disk may be half merged now.
func (r *Runner) keepLayer(ctx context.Context, h hypervisor.Host, l state.Layer, cause error) error {
	if d, err := h.GetDomain(ctx, r.inst.UUID); err != nil || !slices.Contains(d.Disks, l.Top) {
		return cmp.Or(err, cause)
	}
	l.Needed = true
	if err := r.noteLayer(ctx, state.NoteLayer{Layer: l}); err != nil {
		return err
	}
	return fmt.Errorf("%w; %w", cause, errStaysOnLayer)
}

// releaseLayer notes that a domain without the layer may from now on have merged it.
func (r *Runner) releaseLayer(ctx context.Context, l state.Layer) error {
	if !l.Needed {
		return nil
	}
	l.Needed = false
	return r.noteLayer(ctx, state.NoteLayer{Layer: l})
}

// judgeUnusedLayer reports whether a layer that is no disk of a domain may be deleted. If not, it is for the trash. It
// fails if the guest may need the layer.
func (r *Runner) judgeUnusedLayer(ctx context.Context, top disk.Ref, l state.Layer) (isSpare bool, err error) {
	v, err := r.readFile(ctx, top)
	if errors.Is(err, hypervisor.ErrNotFound) {
		return true, nil
	}
	if err != nil || r.env.Record.State().HasInTrash(top.Host, top.RecordedPool(), l.Top) {
		return false, err
	}
	h, err := r.claimedHost(ctx, top.Host)
	if err != nil {
		return false, err
	}
	below, err := h.BackingFiles(ctx, r.inst.UUID)
	switch hasDomain := err == nil; {
	case !hasDomain && !errors.Is(err, hypervisor.ErrNotFound):
		return false, err
	case slices.Contains(below, l.Top):
		return false, errors.Join(r.releaseLayer(ctx, l), fmt.Errorf("%w: it lies below an external snapshot: merge "+
			"that with `virsh blockcommit --active --pivot`", errOtherDisks))
	case disk.IsBlank(v):
		return true, nil
	case !hasDomain:
		return true, r.mergeWithoutDomain(ctx, h, top.Host, l)
	case l.Needed:
		return false, fmt.Errorf("%w: the domain has lost this layer, which may have writes that %s lacks; if the guest "+
			"hasn't run since, make the layer its disk again with `virsh edit`", ErrFrozen, l.Base)
	}
	return false, nil
}

// mergeWithoutDomain merges the layer of a guest whose domain is gone.
func (r *Runner) mergeWithoutDomain(ctx context.Context, h hypervisor.Host, host spec.Address, l state.Layer) error {
	if isOvertaken, err := r.isOvertaken(ctx, host, l); err != nil {
		return err
	} else if isOvertaken {
		return fmt.Errorf("%w: the domain is gone, and %s was written after this layer", ErrFrozen, l.Base)
	}
	return h.MergeLayer(ctx, r.inst.UUID, hostLayer(l), r.reportMerging)
}

// isOvertaken reports whether a disk was written after its layer. It is then half merged, or the layer is out of date,
// and the files don't tell which.
func (r *Runner) isOvertaken(ctx context.Context, host spec.Address, l state.Layer) (bool, error) {
	infos, err := r.statFiles(ctx, host, l.Base, l.Top)
	return infos[l.Base].Modified > infos[l.Top].Modified, err
}

// findTopInTrash returns the file through which the disk of a trash entry shows the guest's last writes.
func (r *Runner) findTopInTrash(ctx context.Context, trash *state.Trash, base disk.Ref) (disk.Ref, error) {
	if trash.Layers == nil {
		return base, nil
	}
	l := trash.Layers[len(trash.Layers)-1]
	top := base.Sibling(disk.NameOf(l.Top))
	v, err := r.readFile(ctx, top)
	isMerged := errors.Is(err, hypervisor.ErrNotFound) && !l.Needed
	if isMerged || err == nil && disk.IsBlank(v) {
		return base, nil
	} else if errors.Is(err, hypervisor.ErrNotFound) {
		return top, nil // The copy says that it is missing.
	} else if err != nil {
		return top, err
	}
	if isOvertaken, err := r.isOvertaken(ctx, base.Host, l); !isOvertaken {
		return top, err
	}
	return top, fmt.Errorf("%w: %s on %s was written after its layer %s; if that was a merge which broke off, "+
		"`qemu-img convert` of the layer gives the disk, and otherwise the former is it: copy both, check them, and "+
		"name the right one in an image block", ErrInvalid, l.Base, r.hostName(base.Host), l.Top)
}

// deleteLayer deletes a layer that nothing uses, and verifies that it is gone.
func (r *Runner) deleteLayer(ctx context.Context, top disk.Ref) error {
	if exists, err := r.fileExists(ctx, top); err != nil || !exists {
		return err
	}
	return r.passGate(ctx, top)
}
