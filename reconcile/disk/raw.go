package disk

import (
	"bytes"
	"context"
	"fmt"
	"io"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// rawVolumes has what the backends without files share. Their volumes have a fixed length.
type rawVolumes struct{ directory }

// Upload zeroes the rest of a larger volume.
func (b rawVolumes) Upload(
	ctx context.Context, h hypervisor.Storage, at Ref, r io.Reader, size int64, progress func(int64),
) error {
	v, err := at.Get(ctx, h)
	if err != nil {
		return err
	}
	if v.Bytes > size {
		zeros := io.NewSectionReader(zeroPaddedReader{bytes.NewReader(nil)}, 0, v.Bytes-size)
		r, size = io.MultiReader(r, zeros), v.Bytes
	}
	return b.directory.Upload(ctx, h, at, r, size, progress)
}

// rbd is the backend of spec.PoolRBD. Hosts don't show the parent of a clone.
type rbd struct{ rawVolumes }

func (rbd) Traits() spec.PoolTraits { return spec.PoolRBD.Traits() }

func (b rbd) Complete(ctx context.Context, h Host, at Ref, want Volume, got hypervisor.Volume) error {
	if got.Bytes < want.Bytes && got.Bytes == want.Backing.Bytes { // It was cloned, but not grown.
		return b.Grow(ctx, h, at, want.Bytes)
	}
	want.Backing = Image{}
	return want.check(got)
}

// logical is the backend of spec.PoolLogical. A clone is a full copy, of an image in any pool of the host.
type logical struct{ rawVolumes }

func (logical) Traits() spec.PoolTraits { return spec.PoolLogical.Traits() }

func (b logical) Create(
	ctx context.Context, h hypervisor.Storage, pool hypervisor.Pool, v Volume,
) (hypervisor.Volume, error) {
	v.Backing = Image{}
	return b.rawVolumes.Create(ctx, h, pool, v)
}

func (logical) Complete(ctx context.Context, h Host, at Ref, want Volume, got hypervisor.Volume) error {
	if got.Bytes < want.Bytes {
		return want.check(got)
	}
	image := hypervisor.Content{Path: want.Backing.Path, Format: want.Backing.Format}
	return at.CopyFrom(ctx, h, image, want.Format, want.Progress)
}

// Grow only checks the size, because libvirt can't extend a logical volume.
func (logical) Grow(ctx context.Context, h hypervisor.Storage, at Ref, bytes int64) error {
	v, err := at.Get(ctx, h)
	if err != nil || v.Bytes >= bytes {
		return err
	}
	return fmt.Errorf("%w: libvirt can't grow a logical volume: run `lvextend -L %dm %s && blkdiscard -z -o %d %[3]s` "+
		"on its host, and apply again", hypervisor.ErrUnsupported, (bytes+mib-1)/mib, at.Path(), v.Bytes)
}
