package operation

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hostwork"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// checkNoOverlay fails if the guest may last have run on another layer of a disk that inst keeps from the recorded
// instance. Without the guest's domain, the files in its pool are the only trace of an external snapshot or its merge.
func (r *Runner) checkNoOverlay(ctx context.Context, recorded, inst *state.Instance) error {
	listed := map[hypervisor.Pool][]hypervisor.Volume{}
	for _, d := range inst.Disks {
		at := slices.IndexFunc(recorded.Disks, func(had state.Disk) bool { return had.Path == d.Path })
		if d.Borrowed || d.Role == string(hypervisor.DiskConfig) || at < 0 {
			continue
		}
		pool := disk.HostPool(inst.PoolOf(d))
		if !disk.TraitsOf(pool).Overlays {
			continue
		}
		if _, known := listed[pool]; !known {
			h, err := r.storageHostFor(ctx, inst.Host, pool)
			if err == nil {
				listed[pool], err = h.SelectVolumes(ctx, pool, func(name string) bool {
					return disk.MayBeOverlay(name) && !isRootOfAnother(name, recorded)
				})
			}
			if err != nil {
				return err
			}
		}
		err := r.checkLayersAbove(ctx, inst.Host, listed[pool], d.Path)
		if err == nil {
			err = r.checkNoPulledLayer(inst.Host, listed[pool], recorded, at)
		}
		if err == nil && recorded.Found != nil && !state.IsAdoptedOverlay(d.Path) { // The record follows no other overlays.
			err = r.checkLayersBelow(ctx, inst.Host, listed[pool], d.Path)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// checkNoPulledLayer fails if the record has lost a layer that has pulled in the i-th disk of an instance. That disk may
// be half written, and no mtime tells.
func (r *Runner) checkNoPulledLayer(host spec.Address, all []hypervisor.Volume, in *state.Instance, i int) error {
	d := in.Disks[i]
	for _, v := range all {
		if disk.IsTopOf(v.Path, in, i) && v.BackingPath != d.Path && r.isLostLayer(host, in.PoolOf(d), in, v) {
			return overlayError{fmt.Errorf("%w: %s was being merged into its disk %s, which may be half written: %s",
				hostwork.ErrOtherDisks, v.Path, d.Path, advise.Resolve(r.address())), v.Path, true}
		}
	}
	return nil
}

// isLostLayer reports whether a file with the name of a layer has data, and the record doesn't know it.
func (r *Runner) isLostLayer(host spec.Address, pool state.Pool, in *state.Instance, v hypervisor.Volume) bool {
	st := r.env.Record.State()
	return !disk.IsBlank(v) && !slices.ContainsFunc(in.Layers, func(l state.Layer) bool { return l.Top == v.Path }) &&
		!st.HasInTrash(host, pool, v.Path) && !st.ReplicaOf(in).Has(host, v.Path)
}

// checkNoOverlayInTrash is checkNoOverlay for the disk of a trash entry that a dead host has left. All others were
// compared with the guest's domain before they went there.
func (r *Runner) checkNoOverlayInTrash(
	ctx context.Context, trash *state.Trash, owner *state.Instance, at disk.Ref,
) error {
	op, isKnown := r.env.Record.State().Operations.Get(trash.Operation) // The record forgets it after a day.
	if isKnown && !op.Kind.FromDead() || !disk.TraitsOf(at.Pool).Overlays {
		return nil
	}
	h, err := r.storageHostFor(ctx, at.Host, at.Pool)
	if err != nil {
		return err
	}
	all, err := h.SelectVolumes(ctx, at.Pool, func(name string) bool {
		isOurs := slices.ContainsFunc(trash.Layers, func(l state.Layer) bool { return disk.NameOf(l.Top) == name })
		return disk.MayBeOverlay(name) && !isOurs && !isRootOfAnother(name, owner)
	})
	for i := 0; i < len(trash.Disks) && err == nil; i++ {
		err = r.checkLayersAbove(ctx, at.Host, all, trash.Disks[i].Path)
	}
	if err == nil && owner.Found != nil && !state.IsAdoptedOverlay(at.Name) {
		err = r.checkLayersBelow(ctx, at.Host, all, at.Path())
	}
	// The trash doesn't say which place its disks had, so a layer that stands on none of them may belong to any.
	pulled := slices.IndexFunc(all, func(v hypervisor.Volume) bool {
		return disk.RoleOf(v.Name) == disk.RoleTop && strings.Contains(v.Name, trash.UUID) &&
			disk.RoleOf(disk.NameOf(v.BackingPath)) == "" && r.isLostLayer(at.Host, trash.Pool, owner, v)
	})
	// Their advice is to change the disk, after which the trash wouldn't know it again.
	const advice = "`qemu-img convert` gives the disk from the file that the guest used last; name the result in an " +
		"image block"
	const orMove = "If the guest doesn't need the overlay, move that to another folder, and run the command again"
	var above overlayError
	switch {
	case errors.As(err, &above):
		return fmt.Errorf("%w: %s on %s is an overlay on its disk %s, as after an external snapshot. %s. %s",
			hostwork.ErrOtherDisks, above.top, r.hostName(at.Host), at.Path(), advice, orMove)
	case err == nil && pulled >= 0:
		return fmt.Errorf("%w: the overlay %s on %s was being merged into a disk, which may be half written. %s. %s",
			hostwork.ErrOtherDisks, all[pulled].Path, r.hostName(at.Host), advice, orMove)
	case errors.Is(err, hostwork.ErrOtherDisks):
		return fmt.Errorf("%w: a backing file of %s on %s was written after it, as when a snapshot is merged. %s",
			hostwork.ErrOtherDisks, at.Path(), r.hostName(at.Host), advice)
	}
	return err
}

// isRootOfAnother reports whether a file is another instance's root disk, which is no layer of this one's. Such files
// are most of a pool. An adopted guest may be built on any file.
func isRootOfAnother(name string, inst *state.Instance) bool {
	return inst.Found == nil && disk.RoleOf(name) == hypervisor.DiskRoot && !strings.Contains(name, inst.UUID)
}

// checkLayersAbove fails if a volume has file in its backing chain, unless the volume was last written before the file.
// A merged snapshot leaves such an overlay, and merging it again would write old blocks over new ones.
func (r *Runner) checkLayersAbove(ctx context.Context, host spec.Address, all []hypervisor.Volume, file string) error {
	layers := append([]string{file}, disk.LayersAbove(all, file)...)
	if len(layers) == 1 {
		return nil
	}
	infos, err := r.access().StatFiles(ctx, host, layers...)
	if err != nil {
		return err
	}
	top := file
	for _, layer := range layers[1:] {
		lead := infos[top].Modified - infos[layer].Modified
		// Taking a snapshot flushes the file just after its overlay was made, so a small lead proves nothing.
		if lead < 0 || lead <= int64(time.Minute) && disk.IsBackedBy(all, layer, top) {
			top = layer
		}
	}
	if top == file {
		return nil
	}
	advice := fmt.Sprintf("If the guest last ran on it, merge it on %s with `qemu-img commit -b %s %s`. Then delete "+
		"that overlay, and apply again", r.hostName(host), file, top)
	if r.op.Action == state.RecreateDomain {
		advice = advise.Resolve(r.address()) + ". Or by hand: " + advice
	}
	return overlayError{fmt.Errorf("%w: %s is an overlay on its disk %s, as after an external snapshot. %s",
		hostwork.ErrOtherDisks, top, file, advice), top, false}
}

// overlayError names the overlay that a guest may have used last.
type overlayError struct {
	error
	top      string
	isPulled bool // see checkNoPulledLayer
}

func (e overlayError) Unwrap() error { return e.error }

// emptyOverlayBytes is the most that a qcow2 file without data takes.
const emptyOverlayBytes = 4 * 64 << 10

// checkLayersBelow fails if a backing file was written after the overlay on it, whose blocks would then hide newer
// ones. An empty overlay hides nothing.
func (r *Runner) checkLayersBelow(ctx context.Context, host spec.Address, all []hypervisor.Volume, file string) error {
	layers := append([]string{file}, disk.LayersBelow(all, file)...)
	for len(layers) > 1 && slices.ContainsFunc(all, func(v hypervisor.Volume) bool {
		return v.Path == layers[0] && max(v.FileBytes, v.Allocated) <= emptyOverlayBytes
	}) {
		layers = layers[1:]
	}
	if len(layers) == 1 {
		return nil
	}
	infos, err := r.access().StatFiles(ctx, host, layers...)
	if err != nil {
		return err
	}
	for _, base := range layers[1:] {
		if infos[base].Modified > infos[layers[0]].Modified {
			return fmt.Errorf("%w: %s was written after its overlay %s, as when a snapshot is merged. If the guest "+
				"last ran on the overlay, `touch` that on %s. Otherwise move the overlay aside, and make an empty "+
				"one with `qemu-img create -f qcow2 -F FORMAT -b %[2]s %[3]s`. Then apply again",
				hostwork.ErrOtherDisks, base, layers[0], r.hostName(host))
		}
	}
	return nil
}
