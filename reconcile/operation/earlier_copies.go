package operation

import (
	"context"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/transfer"
	"github.com/novaplan/novaplan/spec"
)

// Earlier versions cached the images of all stacks under a disk.ShortKey. Such a file stands in when a pool can't get a
// new copy. Its name proves neither its content nor its owner.

// findEarlierImage returns such a copy of an image, if the image's stack has it in use. It must have the whole digest,
// unless it was converted and so can't be compared.
func (r *Runner) findEarlierImage(
	ctx context.Context, h hypervisor.Host, at spec.Address, image spec.Image,
) (Image, bool) {
	for _, format := range disk.PoolFormats(image) {
		got, err := r.env.Images.Find(ctx, h, r.pool(), disk.ShortKey(image.Content()), format)
		got.Digest = image.Content()
		converted := image.IsCompressed() || format == disk.CopyFormat && image.Format != format
		if err == nil && r.isUsedBy(ctx, h, at, got, image.Address.Tenant()) &&
			(converted || r.hasDigest(ctx, at, got)) {
			return got, true
		}
	}
	return Image{}, false
}

// findEarlierSnapshot returns such a copy of a snapshot, if it has the whole digest.
func (r *Runner) findEarlierSnapshot(
	ctx context.Context, h hypervisor.Host, at spec.Address, s *state.DiskSnapshot,
) (Image, bool) {
	got, err := r.env.Images.Find(ctx, h, r.pool(), disk.ShortKey(s.Digest), s.Disk.Format)
	got.Digest = s.Digest
	return got, err == nil && r.hasDigest(ctx, at, got)
}

func (r *Runner) hasDigest(ctx context.Context, at spec.Address, file Image) bool {
	read, err := r.transfers().Read(ctx, disk.At(at, r.inst.Pool, file.Path), transfer.SHA256)
	return err == nil && read.Digest == file.Digest
}

// isUsedBy reports whether a file was precached, or backs a root disk, as an image of a stack. An instance's digest
// alone proves nothing, because its spec can name any.
func (r *Runner) isUsedBy(ctx context.Context, h hypervisor.Host, at spec.Address, file Image, tenant string) bool {
	st := r.env.Record.State()
	here := state.CachedImage{Host: at, Pool: r.inst.Pool, Volume: disk.NameOf(file.Path)}
	if c, ok := st.Images.Get(here.Key()); ok && c.Digest == file.Digest && c.Image.Tenant() == tenant {
		return true
	}
	for _, in := range st.Instances.All() {
		if in.ImageDigest != file.Digest || in.Image.Tenant() != tenant ||
			state.PoolKey(in.Host, in.Pool) != state.PoolKey(at, r.inst.Pool) {
			continue
		}
		for _, d := range in.Disks {
			if d.Role != string(hypervisor.DiskRoot) || !disk.HasHeader(d.Format) {
				continue
			}
			if v, err := r.journal().HomeRef(at, d).Get(ctx, h); err == nil && v.BackingPath == file.Path {
				return true
			}
		}
	}
	return false
}
