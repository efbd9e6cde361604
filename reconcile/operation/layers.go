package operation

import (
	"context"
	"errors"
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hostwork"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// lookBelowLayers names the disks in a domain that has our layers over them, so that the rules about a guest's disks
// needn't know of layers. At the destination of a migration, only those of its latest attempt count.
func (r *Runner) lookBelowLayers(host spec.Address, d *hypervisor.Domain) {
	var layers []state.Layer
	if host == r.inst.Host {
		layers = r.guest().RecordedLayers(r.inst.Disks)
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
	if err := r.guest().MergeLayers(ctx); r.op.Action != state.StartUp || !errors.Is(err, hostwork.ErrStaysOnLayer) {
		return err
	}
	return nil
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
	if isOvertaken, err := r.guest().IsOvertaken(ctx, base.Host, l); !isOvertaken {
		return top, err
	}
	return top, fmt.Errorf("%w: %s on %s was written after its overlay %s; if that was a merge which broke off, "+
		"`qemu-img convert` of the overlay gives the disk, and otherwise the former is it: copy both, check them, and "+
		"name the right one in an image block", ErrInvalid, l.Base, r.hostName(base.Host), l.Top)
}
