package operation

import (
	"context"
	"errors"
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/transfer"
	"github.com/novaplan/novaplan/spec"
)

// prepareBacking makes the root disk's backing image available in the destination's pool.
func (r *Runner) prepareBacking(ctx context.Context) error {
	roots := r.journal().Disks(hypervisor.DiskRoot)
	if len(roots) == 0 || r.inst.Found != nil || !r.journal().IsCopied(roots[0]) { // A found disk is copied flat.
		return nil
	}
	at := r.journal().HomeRef(r.op.From, roots[0])
	if !disk.TraitsOf(at.Pool).Overlays || r.op.MovesOntoReplica() {
		return nil
	}
	source, err := r.storageHost(ctx, r.op.From)
	if err != nil {
		return err
	}
	root, err := at.Get(ctx, source)
	if err != nil || root.BackingPath == "" || disk.StandsOnBase(root) {
		return err
	}
	base, err := at.Sibling(disk.NameOf(root.BackingPath)).Get(ctx, source)
	if err != nil {
		return fmt.Errorf("backing file of %s: %w", root.Name, err)
	}
	got, err := r.ensureSameImage(ctx, base)
	if err != nil {
		return err
	}
	r.backing = got
	return nil
}

// flattens reports whether a live migration copies the disks together with their backing files. libvirt does that for
// all disks or for none, and the destination lacks the bases of snapshots and whatever an adopted guest stands on.
func (r *Runner) flattens(ctx context.Context) (bool, error) {
	if r.op.OntoReplica || r.inst.Found != nil {
		return !r.op.OntoReplica, nil
	}
	for _, d := range r.inst.BackedUpDisks() {
		at := r.refOf(r.op.From, d.Disk)
		// The first file of a disk never stands on a base.
		if !r.journal().IsCopied(d.Disk) || !disk.TraitsOf(at.Pool).Overlays || !disk.MayStandOnBase(at.Name) {
			continue
		}
		if v, err := r.readFile(ctx, at); err != nil || disk.StandsOnBase(v) {
			return err == nil, err
		}
	}
	return false, nil
}

// ensureSameImage returns an image at the destination with the same content as base, the source's backing file. It
// tries the destination's cache, then the controller's copy of the image, then a copy from the source's pool.
func (r *Runner) ensureSameImage(ctx context.Context, base hypervisor.Volume) (Image, error) {
	dest, err := r.storageHost(ctx, r.op.To)
	if err != nil {
		return Image{}, err
	}
	if got, err := r.findSameImage(ctx, dest, base); !errors.Is(err, hypervisor.ErrNotFound) {
		return got, err
	}
	return r.copyBase(ctx, dest, disk.Named(r.op.From, r.cachePool(), base.Name), base, r.inst.Image)
}

// findSameImage is ensureSameImage without the copy. It returns ErrNotFound if it would take one.
func (r *Runner) findSameImage(ctx context.Context, dest hypervisor.Host, base hypervisor.Volume) (Image, error) {
	// After a snapshot from before a rebuild was merged, the disk may stand on an earlier image.
	if key, _ := disk.KeyOf(base.Name); key != "" && key != r.inst.ImageDigest && key != disk.ShortKey(r.inst.ImageDigest) &&
		r.inst.RootOrigin != "" {
		return Image{}, hypervisor.ErrNotFound
	}
	if digest := r.inst.ImageDigest; digest != "" {
		got, err := r.env.Images.Find(ctx, dest, r.pool(), spec.CacheKey(r.inst.Image, digest), base.Format)
		if !errors.Is(err, hypervisor.ErrNotFound) {
			return got, err
		}
	}
	if image := r.wantedImage(r.inst.Image); image != nil && r.mayMatchImage(image) {
		got, err := r.env.Images.EnsureImage(withoutDownloads(ctx), dest, r.pool(), *image,
			r.reporter().TransferProgress("image "+image.Name))
		if err == nil && got.Digest == r.inst.ImageDigest && got.Format == base.Format {
			return got, nil
		}
		if err != nil && !errors.Is(err, ErrImage) {
			return Image{}, err
		}
	}
	return Image{}, hypervisor.ErrNotFound
}

// mayMatchImage reports whether an image of the spec may have the content that the guest's disk was built from. Only
// then is it worth fetching.
func (r *Runner) mayMatchImage(image *spec.Image) bool {
	if r.inst.ImageDigest == "" || image.Location == spec.SnapshotLocation {
		return false // There is no digest to compare with, or the image exists only on hosts.
	}
	return r.env.Record.State().Compare(r.inst, image) == state.SameImage
}

// copyBase copies a file of another host's image cache into that of dest, as a copy of the image of.
func (r *Runner) copyBase(
	ctx context.Context, dest hypervisor.Host, from disk.Ref, base hypervisor.Volume, of spec.Address,
) (Image, error) {
	source, err := r.storageHostFor(ctx, from.Host, from.Pool)
	if err != nil {
		return Image{}, err
	}
	file, err := transfer.ReadAsImage(ctx, source, transfer.File{At: from, Volume: base},
		r.reporter().TransferProgress("reading "+from.Name))
	if err != nil {
		return Image{}, err
	}
	return r.cacheFile(ctx, dest, file, from.Name, of)
}

// cacheFile puts a file with a name into the image cache of dest, as a copy of an image or a snapshot.
func (r *Runner) cacheFile(
	ctx context.Context, dest hypervisor.Host, file disk.File, name string, of spec.Address,
) (Image, error) {
	file.Of = of
	return r.env.Images.EnsureFile(ctx, dest, r.cachePool(), file, r.reporter().TransferProgress("copying "+name))
}
