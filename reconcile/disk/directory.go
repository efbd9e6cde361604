package disk

import (
	"context"
	"io"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// directory is the backend of spec.PoolDir. A volume is a file, and a clone is a qcow2 overlay.
type directory struct{}

func (directory) Traits() spec.PoolTraits { return spec.PoolDir.Traits() }

func (directory) Create(
	ctx context.Context, h hypervisor.Storage, pool hypervisor.Pool, v Volume,
) (hypervisor.Volume, error) {
	return h.CreateVolume(ctx, pool, hypervisor.VolumeSpec{
		Name: v.Name, Format: v.Format, Bytes: v.Bytes, BackingPath: v.Backing.Path, BackingFormat: v.Backing.Format,
		Unique: v.Unique, NameOnly: v.NameOnly,
	})
}

func (directory) Complete(_ context.Context, _ Host, _ Ref, want Volume, got hypervisor.Volume) error {
	return want.check(got)
}

func (directory) Grow(ctx context.Context, h hypervisor.Storage, at Ref, bytes int64) error {
	return h.ResizeVolume(ctx, at.Pool, at.Name, bytes)
}

func (directory) Upload(
	ctx context.Context, h hypervisor.Storage, at Ref, r io.Reader, size int64, progress func(int64),
) error {
	return h.UploadCompared(ctx, at.Pool, at.Name, r, size, progress)
}

func (directory) Download(ctx context.Context, h hypervisor.Storage, at Ref, w io.Writer, progress func(int64)) error {
	return h.DownloadVolume(ctx, at.Pool, at.Name, w, progress)
}
