package operation

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/transfer"
	"github.com/novaplan/novaplan/spec"
)

// A guest that exists must be able to change hosts when the web server of its image is gone. A migration takes the
// image from its source. An evacuation has no source, and takes it from the host of another guest.

var errNoDownload = fmt.Errorf("%w: it is not downloaded while a host has it", ErrImage)

// withoutDownloads returns a context in which an image is only available if the controller has it already.
func withoutDownloads(ctx context.Context) context.Context {
	return disk.StoredOnly(ctx, func(spec.Address) error { return errNoDownload })
}

// nearbyImage is a copy of an image in the pool of another host.
type nearbyImage struct {
	Image
	host hypervisor.Host
	at   disk.Ref
}

// findNearby returns a copy of an image that an evacuation can use, or nil. A converted copy won't do, because the
// image's digest can't verify it.
func (r *Runner) findNearby(ctx context.Context, image spec.Image) *nearbyImage {
	digest, seen := image.Content(), r.env.Writers.LastObservation()
	if !r.op.Kind.FromDead() || digest == "" || spec.IsStandIn(digest) || image.IsConverted() || image.IsCompressed() ||
		seen == nil {
		return nil
	}
	asked := map[string]bool{}
	for _, in := range r.env.Record.State().Instances.All() {
		key, o := state.PoolKey(in.Host, in.Pool), seen.Hosts[in.Host]
		if asked[key] || in.Host == r.op.From || o == nil || !o.Reachable || !in.Pool.Traits().Overlays ||
			!usesContent(in, digest) {
			continue
		}
		asked[key] = true
		h, err := r.host(ctx, in.Host)
		if err != nil {
			continue
		}
		pool := disk.HostPool(in.Pool.ImagePool())
		got, err := r.env.Images.Find(ctx, h, pool, spec.CacheKey(image.Address, digest), disk.PoolFormats(image)[0])
		if err == nil {
			return &nearbyImage{got, h, disk.Named(in.Host, pool, disk.NameOf(got.Path))}
		}
	}
	return nil
}

// usesContent reports whether a guest's root disk or one of its drives has the image with a digest.
func usesContent(in *state.Instance, digest string) bool {
	return in.ImageDigest == digest ||
		slices.ContainsFunc(in.Setup.OrNone().Drives, func(d state.Drive) bool { return d.Medium.Digest == digest })
}

// bringImage makes an image available in the instance's pool on dest. It prefers a nearby copy to a download.
func (r *Runner) bringImage(ctx context.Context, dest hypervisor.Host, image spec.Image) (Image, error) {
	progress := r.reporter().TransferProgress("image " + image.Name)
	if near := r.findNearby(ctx, image); near != nil {
		got, err := r.env.Images.EnsureImage(withoutDownloads(ctx), dest, r.cachePool(), image, progress)
		if !errors.Is(err, ErrImage) {
			return got, err
		}
		if got, err = r.copyNearby(ctx, dest, near, image); err == nil || ctx.Err() != nil {
			return got, err
		}
		r.log.Warn("the image can't be copied from another host", "host", string(near.at.Host), "error", err)
	}
	return r.env.Images.EnsureImage(ctx, dest, r.cachePool(), image, progress)
}

func (r *Runner) copyNearby(
	ctx context.Context, dest hypervisor.Host, near *nearbyImage, image spec.Image,
) (Image, error) {
	from := transfer.File{At: near.at, Volume: hypervisor.Volume{Format: near.Format, Bytes: near.Bytes}}
	file, err := transfer.ReadAsImage(ctx, near.host, from, r.reporter().TransferProgress("reading "+near.at.Name))
	if err != nil {
		return Image{}, err
	}
	if file.Digest != image.Content() {
		return Image{}, fmt.Errorf("%s has other content than %s", near.Path, image.Address)
	}
	return r.cacheFile(ctx, dest, file, near.at.Name, image.Address)
}
