package hostwork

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

// A layer has writes that are nowhere else, and can outlast the work that made it. So the record names it with
// its instance, and only mergeLayer gets rid of one that the guest may need.

// ErrStaysOnLayer means that a layer couldn't be merged, and that the guest's domain is known to have it still.
var ErrStaysOnLayer = errors.New("the guest stays on that overlay")

// ErrMergedFileStays means that a layer has just been merged, and that only the deletion of its file has failed. The
// record still names the layer, so the next round or operation removes it.
var ErrMergedFileStays = errors.New("it is merged, but its file is left")

// RecordedLayers returns the layers that the record has now over any of some disks.
func (g *Guest) RecordedLayers(disks []state.Disk) []state.Layer {
	in, ok := g.Recorded()
	if !ok {
		return nil
	}
	return in.LayersOn(disks)
}

// NoteLayer commits a note about a layer of the instance.
func (g *Guest) NoteLayer(ctx context.Context, note state.NoteLayer) error {
	note.Epoch, note.Instance, note.UUID = g.Epoch, g.Address(), g.Instance.UUID
	return g.Commit(ctx, state.Command{NoteLayer: &note})
}

// MergeLayers merges the layers over the instance's recorded disks.
func (g *Guest) MergeLayers(ctx context.Context) error {
	in, ok := g.Recorded()
	if !ok {
		return nil
	}
	return g.MergeLayersOn(ctx, in.Host, in.Disks)
}

// MergeLayersOn merges the layers over some disks. It returns ErrStaysOnLayer or ErrMergedFileStays only if nothing
// worse is wrong with any.
func (g *Guest) MergeLayersOn(ctx context.Context, host spec.Address, disks []state.Disk) (failure error) {
	for _, d := range disks {
		for _, l := range g.RecordedLayers([]state.Disk{d}) {
			if err := g.mergeLayer(ctx, host, d, l); err != nil {
				failure = fmt.Errorf("merging %s on %s into its disk: %w", l.Top, g.HostName(host), err)
				if !IsAnyOf(err, ErrStaysOnLayer, ErrMergedFileStays) {
					return failure
				}
			}
		}
	}
	return failure
}

// mergeLayer writes a layer into its disk if the guest has it, deletes it, and has the record forget it.
func (g *Guest) mergeLayer(ctx context.Context, host spec.Address, d state.Disk, l state.Layer) error {
	top := disk.At(host, g.Instance.PoolOf(d), d.Path).Sibling(disk.NameOf(l.Top))
	if err := g.unsealBelow(ctx, top, l); err != nil {
		return err
	}
	merged, err := g.commitLayer(ctx, top, l)
	if err == nil && !merged {
		var isSpare bool
		if isSpare, err = g.judgeUnusedLayer(ctx, top, l); err == nil && !isSpare {
			file := &state.HostedDisk{Host: host, Pool: g.Instance.PoolOf(d), Disk: l.Over(d)}
			return g.NoteLayer(ctx, state.NoteLayer{Layer: l, Gone: true, Trash: file})
		}
	}
	if err != nil {
		return err
	}
	return g.dropLayer(ctx, top, l, merged)
}

// unsealBelow takes back what an unfinished snapshot has said about the disk below its overlay.
func (g *Guest) unsealBelow(ctx context.Context, top disk.Ref, l state.Layer) error {
	if !disk.IsOverlayName(l.Top) {
		return nil
	}
	h, err := g.StorageHost(ctx, top.Host, top.Pool)
	if err != nil {
		return err
	}
	return disk.Unseal(ctx, h, top.Sibling(disk.NameOf(l.Base)))
}

// LeaveFilledLayer takes the guest off a layer for which Layers.FillBase has returned, and then gets rid of it. written
// is the fingerprint that the layer had then, or "" unless the guest was off.
func (g *Guest) LeaveFilledLayer(ctx context.Context, l state.Layer, written string) error {
	host := g.Instance.Host
	file := g.Instance.LayerFile(l)
	top := disk.At(host, file.Pool, l.Top)
	h, err := g.ClaimedHost(ctx, host)
	if err != nil {
		return err
	}
	d, err := h.GetDomain(ctx, g.Instance.UUID)
	if err != nil {
		return err
	}
	now, err := g.Fingerprint(ctx, top)
	if err != nil {
		return err
	}
	if d.Power == hypervisor.PowerOff && now == written {
		err = h.RepointDisks(ctx, g.Instance.UUID, []hypervisor.DiskRename{{From: l.Top, To: l.Base}})
		if err == nil {
			d, err = h.GetDomain(ctx, g.Instance.UUID)
		}
		if err != nil {
			return err
		}
	}
	if slices.Contains(d.Disks, l.Top) { // A running guest's job is in step, and only has to pivot.
		if err := h.CommitLayer(ctx, g.Instance.UUID, HostLayer(l), g.reportMerging); hypervisor.IsUnanswered(err) {
			return err
		} else if err != nil {
			return g.keepLayer(ctx, h, l, err)
		}
	}
	return g.dropLayer(ctx, top, l, true)
}

// dropLayer deletes a layer that the guest doesn't need, and has the record forget it.
func (g *Guest) dropLayer(ctx context.Context, top disk.Ref, l state.Layer, merged bool) error {
	if err := g.deleteLayer(ctx, top); err != nil {
		if merged && !IsAnyOf(err, ErrFrozen, ErrLost, ErrAhead, ErrForeign) {
			return fmt.Errorf("%w: %w", ErrMergedFileStays, err)
		}
		return err
	}
	// A late call may have given the guest the layer just before its deletion. From now on, none finds the file.
	if _, err := g.commitLayer(ctx, top, l); err != nil {
		return fmt.Errorf("%w: a late call may have given the guest the deleted file: %w", ErrFrozen, err)
	}
	return g.NoteLayer(ctx, state.NoteLayer{Layer: l, Gone: true})
}

// commitLayer merges a layer that the guest's domain has as a disk, and reports whether it had.
func (g *Guest) commitLayer(ctx context.Context, top disk.Ref, l state.Layer) (merged bool, err error) {
	h, err := g.ClaimedHost(ctx, top.Host)
	if err != nil {
		return false, err
	}
	d, err := h.GetDomain(ctx, g.Instance.UUID)
	switch {
	case errors.Is(err, hypervisor.ErrNotFound):
		return false, nil
	case err != nil:
		return false, err
	case !slices.Contains(d.Disks, l.Top) && (d.Next == nil || !slices.Contains(d.Next.Disks, l.Top)):
		return false, nil
	case d.Power == hypervisor.PowerSaved:
		return false, fmt.Errorf("%w: %w while it is suspended; resume it first", ErrInvalid, ErrStaysOnLayer)
	}
	if err := g.CheckStamp(d, g.Instance.Generation+1, top.Host); err != nil {
		return false, err
	}
	if err := h.EndCopy(ctx, g.Instance.UUID); err != nil {
		return false, err
	}
	if !slices.Contains(d.Disks, l.Top) { // Only the definition has it, so the call merges nothing.
		return false, h.CommitLayer(ctx, g.Instance.UUID, HostLayer(l), g.reportMerging)
	}
	if err := g.releaseLayer(ctx, l); err != nil {
		return false, err
	}
	err = g.commitWhileRoomLasts(ctx, h, top, &d, l)
	if err == nil || hypervisor.IsUnanswered(err) {
		return err == nil, err
	}
	return false, g.keepLayer(ctx, h, l, err)
}

// HostLayer returns a layer as hosts name it.
func HostLayer(l state.Layer) hypervisor.Layer { return hypervisor.Layer{Base: l.Base, Top: l.Top} }

func (g *Guest) reportMerging(job hypervisor.JobProgress) { g.ReportBytes("merging", job) }

// keepLayer notes that the guest needs a layer whose merge has failed, because its disk may be half merged now.
func (g *Guest) keepLayer(ctx context.Context, h hypervisor.Host, l state.Layer, cause error) error {
	if d, err := h.GetDomain(ctx, g.Instance.UUID); err != nil || !slices.Contains(d.Disks, l.Top) {
		return cmp.Or(err, cause)
	}
	l.Needed = true
	if err := g.NoteLayer(ctx, state.NoteLayer{Layer: l}); err != nil {
		return err
	}
	return fmt.Errorf("%w; %w", cause, ErrStaysOnLayer)
}

// releaseLayer notes that a domain without the layer may from now on have merged it.
func (g *Guest) releaseLayer(ctx context.Context, l state.Layer) error {
	if !l.Needed {
		return nil
	}
	l.Needed = false
	return g.NoteLayer(ctx, state.NoteLayer{Layer: l})
}

// judgeUnusedLayer reports whether a layer that is no disk of a domain may be deleted. If not, it is for the trash. It
// fails if the guest may need the layer.
func (g *Guest) judgeUnusedLayer(ctx context.Context, top disk.Ref, l state.Layer) (isSpare bool, err error) {
	v, err := g.ReadFile(ctx, top)
	if errors.Is(err, hypervisor.ErrNotFound) {
		return true, nil
	}
	if err != nil || g.Record.State().HasInTrash(top.Host, top.RecordedPool(), l.Top) {
		return false, err
	}
	h, err := g.ClaimedHost(ctx, top.Host)
	if err != nil {
		return false, err
	}
	below, err := h.BackingFiles(ctx, g.Instance.UUID)
	switch hasDomain := err == nil; {
	case !hasDomain && !errors.Is(err, hypervisor.ErrNotFound):
		return false, err
	case slices.Contains(below, l.Top):
		return false, errors.Join(g.releaseLayer(ctx, l), fmt.Errorf("%w: it lies below an external snapshot: merge "+
			"that with `virsh blockcommit --active --pivot`", ErrOtherDisks))
	case disk.IsBlank(v):
		return true, nil
	case !hasDomain:
		return true, g.mergeWithoutDomain(ctx, h, top.Host, l)
	case l.Needed:
		return false, fmt.Errorf("%w: the domain has lost this overlay, which may have writes that %s lacks; if the guest "+
			"hasn't run since, make the overlay its disk again with `virsh edit`", ErrFrozen, l.Base)
	}
	return false, nil
}

// mergeWithoutDomain merges the layer of a guest whose domain is gone.
func (g *Guest) mergeWithoutDomain(ctx context.Context, h hypervisor.Host, host spec.Address, l state.Layer) error {
	if isOvertaken, err := g.IsOvertaken(ctx, host, l); err != nil {
		return err
	} else if isOvertaken {
		return fmt.Errorf("%w: the domain is gone, and %s was written after this overlay", ErrFrozen, l.Base)
	}
	if err := h.MergeLayer(ctx, g.Instance.UUID, HostLayer(l), g.reportMerging); err != nil {
		return err
	}
	return g.releaseLayer(ctx, l) // Should its host die now, the trash must not insist on the deleted layer.
}

// IsOvertaken reports whether a disk was written after its layer. It is then half merged, or the layer is out of date,
// and the files don't tell which.
func (g *Guest) IsOvertaken(ctx context.Context, host spec.Address, l state.Layer) (bool, error) {
	infos, err := g.StatFiles(ctx, host, l.Base, l.Top)
	return infos[l.Base].Modified > infos[l.Top].Modified, err
}

// deleteLayer deletes a layer that nothing uses, and verifies that it is gone.
func (g *Guest) deleteLayer(ctx context.Context, top disk.Ref) error {
	if exists, err := g.FileExists(ctx, top); err != nil || !exists {
		return err
	}
	h, err := g.StorageHost(ctx, top.Host, top.Pool)
	if err != nil {
		return err
	}
	if disk.RoleOf(top.Name) == hypervisor.DiskVolume {
		if err := disk.DropLabels(ctx, h, top.Pool, top.Name); err != nil {
			return err
		}
	}
	return g.DeleteUnused(ctx, h, top)
}
