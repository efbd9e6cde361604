package operation

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// hostToCreate returns the host through which to create a file. It fails for one that the journal doesn't know, which
// no undo would retire. Package transfer keeps track of its temporary files.
func (r *Runner) hostToCreate(ctx context.Context, at disk.Ref) (hypervisor.Host, error) {
	isRecorded := func(l state.Layer) bool { return l.Top == at.Path() }
	if !r.journal().IsDisk(at) && !isLayer(at.Name) &&
		!(r.inst != nil && disk.IsOverlayName(at.Name) && slices.ContainsFunc(r.guest().RecordedLayers(r.inst.Disks), isRecorded)) {
		if _, made := r.journal().EntryOf(at); !made {
			return nil, fmt.Errorf("%w: the journal of %s has no entry for %s", ErrInvalid, r.op.ID, at.Path())
		}
	}
	return r.storageHostFor(ctx, at.Host, at.Pool)
}

// createLike creates an empty file with the format and size of like. If that is an overlay, the file is backed by the
// image that prepareBacking has provided, if any. A complete copy must follow; see disk.Ref.Create.
func (r *Runner) createLike(ctx context.Context, at disk.Ref, like hypervisor.Volume) error {
	if like.BackingPath != "" && disk.TraitsOf(at.Pool).Overlays {
		return r.createDisk(ctx, at, like.Format, like.Bytes, r.backing)
	}
	return r.createEmpty(ctx, at, like.Format, like.Bytes)
}

// createEmpty creates a file for a copy to fill.
func (r *Runner) createEmpty(ctx context.Context, at disk.Ref, format string, bytes int64) error {
	h, err := r.hostToCreate(ctx, at)
	if err != nil {
		return err
	}
	made, err := at.Create(ctx, h, format, bytes)
	r.warnIfExposed(made)
	return err
}

// createDisk creates a disk of a new name that is fit for a guest: a clone of an image, or blank for the zero Image.
func (r *Runner) createDisk(ctx context.Context, at disk.Ref, format string, bytes int64, image Image) error {
	h, err := r.hostToCreate(ctx, at)
	if err != nil {
		return err
	}
	made, err := at.Clone(ctx, h, image, format, bytes)
	if errors.Is(err, hypervisor.ErrExists) && r.goesOnLoading {
		made, err = disk.EnsureVolume(ctx, h, at.Pool, disk.Volume{Name: at.Name, Format: format, Bytes: bytes, Backing: image})
	}
	r.warnIfExposed(made)
	return err
}

// moveLabel labels the file that a volume has on a host, and deletes the label of the file that it had before.
func (r *Runner) moveLabel(ctx context.Context, old disk.Ref, host spec.Address, now state.Disk) error {
	st := r.env.Record.State()
	if recorded, ok := st.Volumes.Get(string(now.Volume.Address)); ok && recorded.UUID == now.Volume.UUID {
		v, at := *recorded, r.refOf(host, now)
		v.Host, v.Pool, v.Path, v.Format = host, now.Volume.Pool, now.Path, now.Format
		h, err := r.storageHostFor(ctx, host, at.Pool)
		if err == nil {
			err = VolumeLabel(st, &v).Write(ctx, h, at.Pool)
		}
		if err != nil && r.oldSideErr == nil { // Otherwise housekeeping writes it.
			return err
		}
	}
	return r.deleteOldLabel(ctx, old)
}
