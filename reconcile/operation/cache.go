package operation

import (
	"context"
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
)

// cacheSteps precache an image on a host. They have no undo: the next user of the image finds a complete upload, and
// completes or abandons a partial one.
func cacheSteps() []Step {
	return []Step{
		{Name: "image", Does: "Upload the image to the host's pool, unless it is cached there.", Do: cacheImage},
	}
}

func cacheImage(ctx context.Context, r *Runner) error {
	image := r.wantedImage(r.op.Image)
	if image == nil {
		return fmt.Errorf("%w: %s is not in the spec any more", ErrInvalid, r.op.Image)
	}
	pool := disk.HostPool(r.op.Pool.ImagePool())
	h, err := r.storageHostFor(ctx, r.op.To, pool)
	if err != nil {
		return err
	}
	progress := r.reporter().TransferProgress("image " + image.Name)
	got, err := r.env.Images.EnsureImage(ctx, h, pool, r.pinDigest(*image), progress)
	if err != nil {
		return err
	}
	r.cached = &state.CachedImage{Host: r.op.To, Pool: r.op.Pool.ImagePool(), Volume: disk.NameOf(got.Path),
		Image: image.Address, Source: image.Location, Checksum: image.Checksum, Digest: got.Digest}
	return nil
}
