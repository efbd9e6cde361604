package operation

import (
	"cmp"
	"context"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// ImagesToFetch returns the images that an operation may have to download or, for a tenant, convert. A migration from a
// live host has none, because it can copy them from there.
func ImagesToFetch(st state.State, op *state.Operation) []spec.Address {
	if st.Desired == nil {
		return nil
	}
	images, setup := []spec.Address{op.Image}, op.Setup
	in, recorded := st.Instances.Get(string(op.Instance))
	switch {
	case op.Action == state.CreateVolume:
		if want := st.Desired.Index.Volumes[op.Volume.Address]; want != nil && !op.Revives() {
			images = append(images, want.Image)
			if want.Address.Tenant() != "" { // Other sources wait for room on the controller; see disk.WithFill.
				images = append(images, want.Address)
			}
		}
	case op.Action == state.Rescue && op.Build != nil:
		images = append(images, op.Build.Rescue)
	case (op.Action == state.Create || op.Action == state.RebuildOrRestore) && op.Build != nil:
		if setup = cmp.Or(setup, op.Build.Setup); !op.Kind.Returns() && op.Kind != state.Restore {
			images = append(images, op.Build.Image)
		}
	case recorded && op.Kind == state.RebuildElsewhere:
		images, setup = append(images, currentImageOf(st.Desired, in)), in.Setup
	case recorded && (op.Kind.FromDead() || op.Action.Redefines() || op.Action == state.MoveDisks):
		setup = cmp.Or(setup, in.Setup)
	}
	for _, d := range setup.OrNone().Drives {
		images = append(images, d.Medium.Image)
	}
	return slices.DeleteFunc(images, func(a spec.Address) bool {
		image := st.Desired.Index.FileAt(a)
		return image == nil || !spec.IsURL(image.Location) && (!image.IsUpload() || a.Tenant() == "")
	})
}

// Prefetcher gets images ready on the controller.
type Prefetcher interface {
	// Lookup returns the image if the pool has it.
	Lookup(ctx context.Context, host hypervisor.Host, pool hypervisor.Pool, image spec.Image) (Image, error)
	// Prepare downloads and converts an image, unless that was done before.
	Prepare(ctx context.Context, image spec.Image, progress Progress) (disk.File, error)
}

// HasImage reports whether the pool that the operation works in is known to have an image, or can get it from a host.
func (r *Runner) HasImage(ctx context.Context, from Prefetcher, address spec.Address) bool {
	image, at, pool := r.wantedImage(address), cmp.Or(r.op.To, r.op.From), r.op.Pool
	if image == nil || r.op.Action == state.CreateVolume && r.imageToClone() == nil ||
		r.op.Action == state.MoveDisks {
		return false
	}
	if r.inst != nil {
		at, pool = cmp.Or(at, r.inst.Host), r.inst.Pool
	}
	if r.op.Action == state.CreateVolume {
		pool = r.op.Volume.Pool
	}
	h, err := r.host(ctx, at)
	if err != nil {
		return false
	}
	if r.inst != nil {
		for _, d := range r.inst.Setup.OrNone().Drives {
			if d.Medium.Image == address && d.Medium.Digest != "" {
				_, err := r.findMedium(ctx, h, at, d)
				return err == nil
			}
		}
	}
	_, err = from.Lookup(ctx, h, disk.HostPool(pool.ImagePool()), r.pinDigest(*image))
	return err == nil || r.findNearby(ctx, r.pinDigest(*image)) != nil
}

// Prefetch gets an image ready for an operation that has not started. It touches no host.
func (r *Runner) Prefetch(ctx context.Context, from Prefetcher, address spec.Address) (err error) {
	image := r.wantedImage(address)
	switch {
	case image == nil && address.Kind() != "volume":
	case r.op.Action == state.CreateVolume && r.imageToClone() == nil:
		_, err = r.fetchVolumeContent(ctx)
	default:
		report, last := r.reporter().TransferProgress("image "+image.Name), int64(-1)
		_, err = from.Prepare(ctx, r.pinDigest(*image), func(done, total int64) {
			if step := done / (4 * mib); step != last { // Thousands of operations may wait for one download.
				last = step
				report(done, total)
			}
		})
	}
	return err
}
