package hostwork

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/transfer"
	"github.com/novaplan/novaplan/spec"
)

// FindLostImage returns the cached image that backs an overlay, if that isn't intact. Otherwise the Ref is zero. The
// start itself says best that the overlay is missing.
func (a *Access) FindLostImage(ctx context.Context, overlay disk.Ref) (disk.Ref, error) {
	h, err := a.StorageHost(ctx, overlay.Host, overlay.Pool)
	if err != nil {
		return disk.Ref{}, err
	}
	return disk.FindLostImage(ctx, h, overlay)
}

// PutImageBack puts back base, the image that backs d. The guests that stand on it have no autostart until it is
// whole, because libvirt would boot them on a part of it.
func (a *Access) PutImageBack(ctx context.Context, inst *state.Instance, d state.Disk, base disk.Ref) error {
	guests, err := a.stopAutostartOn(ctx, base)
	if err != nil {
		return err
	}
	if err := a.refillImage(ctx, inst, d, base); err != nil {
		return err
	}
	for _, in := range guests {
		if err := a.SettleAutostart(ctx, in); err != nil {
			a.Warn(fmt.Sprintf("the autostart of %s is left to a server or the next apply: %v", in.Address, err))
		}
	}
	return nil
}

// stopAutostartOn switches off the autostart of the guests that stand on a lost image, and returns them.
func (a *Access) stopAutostartOn(ctx context.Context, image disk.Ref) (guests []*state.Instance, _ error) {
	st := a.Record.State()
	for _, in := range st.Instances.All() {
		if !in.HasAutostart() || !st.ControlsAutostart(in) {
			continue
		}
		for _, at := range disk.OverlaysOf(in) {
			if at.Pool.Path != image.Pool.Path || in.Host != image.Host && !image.Pool.Shared {
				continue
			}
			var base disk.Ref
			h, err := a.StorageHost(ctx, in.Host, at.Pool)
			if err == nil {
				base, err = disk.FindLostImage(ctx, h, at)
			}
			if base.Name == image.Name {
				guests, err = append(guests, in), h.SetAutostart(ctx, in.UUID, false)
			}
			switch {
			case err == nil, IsAnyOf(err, hypervisor.ErrNotFound, hypervisor.ErrState):
			case in.Host != image.Host: // One dead host must not keep the image from all others.
				a.Warn(fmt.Sprintf("the autostart of %s stays on while its image is put back: %v", in.Address, err))
			default:
				return nil, err
			}
		}
	}
	return guests, nil
}

// refillImage tries the sources of the image that backs d, and then its copies in other pools.
func (a *Access) refillImage(ctx context.Context, inst *state.Instance, d state.Disk, base disk.Ref) error {
	h, err := a.StorageHost(ctx, base.Host, base.Pool)
	if err != nil {
		return err
	}
	defer a.DoubtClaim(base.Host) // An upload takes long enough for the host to change hands.
	digest, owner := disk.KeyOf(base.Name)
	if digest == disk.ShortKey(inst.ImageDigest) {
		digest = inst.ImageDigest
	}
	var flaws []string
	progress, images := a.TransferProgress("putting back "+base.Name), a.imagesWith(inst, digest, owner)
	for _, image := range images {
		err := a.PutBack(ctx, h, base, disk.Original{Digest: digest, Image: &image}, progress)
		if !errors.Is(err, disk.ErrImage) {
			return err
		}
		flaws = append(flaws, err.Error())
	}
	isConverted := slices.ContainsFunc(images, func(image spec.Image) bool { return image.IsConverted() })
	for _, from := range a.otherCopies(base, digest, owner) {
		file, err := a.readCopy(ctx, from)
		if isConverted { // Its digest is that of its source, so only its name and its marker vouch for it.
			file.Digest = digest
		}
		if err == nil {
			err = a.PutBack(ctx, h, base, disk.Original{Digest: digest, File: file}, progress)
			if !errors.Is(err, disk.ErrImage) {
				return err
			}
		} else if IsAnyOf(err, ErrLost, ErrAborted) || ctx.Err() != nil {
			return err
		}
		flaws = append(flaws, fmt.Sprintf("the copy on %s: %v", a.HostName(from.Host), err))
	}
	domain, _ := h.GetDomain(ctx, inst.UUID) // It only chooses the advice.
	return fmt.Errorf("%w: %s is gone from %s, and novaplan has no other copy (%s). Add an image block whose source "+
		"has %s, and apply. %s", ErrInvalid, base.Path(), a.HostName(base.Host), strings.Join(flaws, "; "), digest,
		planner.AdviseWithoutBase(a.Record.State(), inst, d, domain.Power.Active()))
}

// imagesWith returns the images of one stack that may have a digest: the blocks that are known to, and the source that
// an instance was built from, which this controller may have cached.
func (a *Access) imagesWith(inst *state.Instance, digest, owner string) (all []spec.Image) {
	for _, image := range a.Desired.Spec.Images {
		isOwn := image.Content() == "" && (image.Address == inst.Image || image.Address == inst.Rescue)
		if (isOwn || image.Content() == digest) && disk.OwnerOf(image.Address) == owner &&
			image.Location != spec.SnapshotLocation {
			if spec.IsURL(image.Location) {
				image.Digest = digest // Otherwise it is whatever its server sends now.
			}
			all = append(all, image)
		}
	}
	former := spec.Image{
		Address: inst.Image, Name: inst.Image.Short(), Location: inst.ImageSource, Checksum: inst.ImageChecksum,
		Digest: digest,
	}
	if spec.IsSparseDigest(digest) { // A SHA-256 that the block has got since would become the file's digest.
		former.Checksum = digest
	}
	former.Format, former.Compression = spec.FormatOfName(former.Location)
	if former.Format == "" {
		former.Format = inst.Pool.Traits().Format
	}
	if inst.ImageDigest == digest && former.Location != "" && former.Location != spec.SnapshotLocation &&
		!slices.ContainsFunc(all, func(image spec.Image) bool { return image.Location == former.Location }) {
		all = append(all, former)
	}
	return all
}

// otherCopies returns the recorded files that may have the content of a cached image: its copies in other pools or
// under other names, and the snapshot that it is a copy of.
func (a *Access) otherCopies(base disk.Ref, digest, owner string) (all []disk.Ref) {
	st := a.Record.State()
	add := func(host spec.Address, pool state.Pool, file string) {
		if pool.Shared {
			host = base.Host
		}
		if at := disk.At(host, pool, file); at != base && pool.Traits().Files && st.HostMode(host) != spec.ModeFenced {
			all = append(all, at)
		}
	}
	for _, image := range st.Images.All() {
		if disk.IsSameCopy(image.Volume, base.Name) {
			add(image.Host, image.Pool, image.Volume)
		}
	}
	for _, s := range st.Snapshots.All() {
		if s.Digest == digest && disk.OwnerOf(s.Address) == owner {
			add(s.Host, s.Pool, s.Disk.Path)
		}
	}
	return all
}

// readCopy reads a whole file for its digest, and returns it as the source of an upload.
func (a *Access) readCopy(ctx context.Context, from disk.Ref) (disk.File, error) {
	h, err := a.StorageHost(ctx, from.Host, from.Pool)
	if err != nil {
		return disk.File{}, err
	}
	v, err := from.Get(ctx, h)
	if err != nil {
		return disk.File{}, err
	}
	if digest, _ := disk.KeyOf(from.Name); digest != "" {
		if intact, err := disk.IsIntact(ctx, h, from); err != nil || !intact {
			return disk.File{}, errors.Join(errors.New("it may be incomplete"), err)
		}
	}
	return transfer.ReadAsImage(ctx, h, transfer.File{At: from, Volume: v}, a.TransferProgress("reading "+from.Name))
}
