package libvirt

import (
	"context"
	"fmt"
	"hash/maphash"
	"io"
	"path"

	golibvirt "github.com/digitalocean/go-libvirt"
	"github.com/google/uuid"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
)

// libvirt has no streams for Ceph, so data passes through a file on the host, up to Options.StagingBytes at a time.

// stagedPart is a part of a volume, and a raw file for it. Both are whole sectors long.
type stagedPart struct {
	staging
	part, file domainxml.CopierSource
	ref        golibvirt.StorageVol // of the file
	bytes      int64                // without the padding
}

// inParts calls fn for each part of a volume's first size bytes. Each has its own staging, because a transfer may
// outlast a temporary pool.
func (h *host) inParts(
	ctx context.Context, copier func() uuid.UUID, volume string, size int64, fn func(stagedPart) error,
) (err error) {
	for offset, bytes := int64(0), int64(0); offset < size && err == nil; offset += bytes {
		err = h.withStaging(ctx, copier(), func(s staging) error {
			bytes = s.limitToRoom(ctx, min(h.opts.StagingBytes, size-offset))
			part := domainxml.CopierSource{Path: volume, Offset: offset, Length: wholeSectors(bytes)}
			return s.withFile(ctx, "raw", part.Length, func(file domainxml.CopierSource, ref golibvirt.StorageVol) error {
				return fn(stagedPart{s, part, file, ref, bytes})
			})
		})
	}
	return err
}

// limitToRoom shortens a part to a quarter of the free room, so that the host and other transfers keep some.
func (s staging) limitToRoom(ctx context.Context, bytes int64) int64 {
	const unit = 1 << 20
	if bytes <= unit {
		return bytes
	}
	_ = s.h.refreshPool(ctx, s.pool) // A busy pool keeps its last figures.
	free, err := query(ctx, s.h, func(rpc *golibvirt.Libvirt) (int64, error) {
		_, _, _, available, err := rpc.StoragePoolGetInfo(s.pool)
		return int64(available), err
	})
	if err != nil { // The creation of the file reports it.
		return bytes
	}
	return min(bytes, max(free/4/unit, 1)*unit)
}

func progressFrom(offset int64, progress func(int64)) func(int64) {
	if progress == nil {
		return nil
	}
	return func(n int64) { progress(offset + n) }
}

func (h *host) uploadToCeph(
	ctx context.Context, action string, pool hypervisor.Pool, name string, r io.Reader, size int64, progress func(int64),
) error {
	err := h.changeCeph(ctx, action, pool, func(v cephView) error {
		_, err := v.grow(ctx, name, size)
		return err
	})
	if err != nil {
		return err
	}
	var streamErr error // It is explained already, and may be that of r.
	volume := path.Join(pool.Path, name)
	err = h.inParts(ctx, func() uuid.UUID { return copierID(volume) }, volume, size, func(p stagedPart) error {
		source := newStreamReader(r, p.bytes, progressFrom(p.part.Offset, progress))
		if streamErr = h.uploadRef(ctx, action, hypervisor.Pool{Path: stagingDir}, p.ref, source); streamErr != nil {
			return streamErr
		}
		return h.copyByMirror(ctx, p.id, p.file, p.part, p.part.Length, nil)
	})
	if streamErr != nil {
		return err
	}
	return h.failChange(action, err)
}

// downloadFromCeph copies a volume to w, or only its first limit bytes.
func (h *host) downloadFromCeph(
	ctx context.Context, action string, pool hypervisor.Pool, name string, w io.Writer, limit int64, progress func(int64),
) error {
	var streamErr error // as in uploadToCeph
	_, err := readCeph(ctx, h, pool, func(v cephView, ctx context.Context) (hypervisor.Volume, error) {
		volume, err := v.find(ctx, name)
		if err != nil {
			return volume, err
		}
		return volume, h.inParts(ctx, h.helperID, volume.Path, min(limit, volume.Bytes), func(p stagedPart) error {
			if err := p.fill(ctx, p.part, p.file, p.part.Length, nil); err != nil {
				return err
			}
			streamErr = h.downloadRef(ctx, action, p.ref, newStreamWriter(w, progressFrom(p.part.Offset, progress)), p.bytes)
			return streamErr
		})
	})
	if streamErr != nil {
		return err
	}
	return h.failRead(action, err)
}

func (h *host) uploadToCephCompared(
	ctx context.Context, action string, pool hypervisor.Pool, name string, r io.Reader, size int64, progress func(int64),
) error {
	var sent, stored maphash.Hash
	stored.SetSeed(sent.Seed())
	if err := h.uploadToCeph(ctx, action, pool, name, io.TeeReader(r, &sent), size, progress); err != nil {
		return err
	}
	if err := newComparedUpload(h, golibvirt.StorageVol{}, r, size, nil).checkSourceEnded(); err != nil {
		return fmt.Errorf("host %s: %s: %w", h.name, action, err)
	}
	err := h.downloadFromCeph(ctx, action, pool, name, &stored, size, nil)
	if err != nil || sent.Sum64() == stored.Sum64() {
		return err
	}
	return fmt.Errorf("host %s: %s: %w", h.name, action, errReadBackDiffers)
}
