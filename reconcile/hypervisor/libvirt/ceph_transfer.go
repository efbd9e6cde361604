package libvirt

import (
	"context"
	"fmt"
	"hash/maphash"
	"io"
	"path"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
)

// libvirt has no streams for Ceph, so data passes through a file on the host, Options.StagingBytes at a time.

// inParts calls fn for each part of a volume's first size bytes, with a raw file for it. Both are whole sectors long.
func (s staging) inParts(
	ctx context.Context, volume string, size int64,
	fn func(part, file domainxml.CopierSource, ref golibvirt.StorageVol, bytes int64) error,
) (err error) {
	for offset := int64(0); offset < size && err == nil; offset += s.h.opts.StagingBytes {
		bytes := min(s.h.opts.StagingBytes, size-offset)
		part := domainxml.CopierSource{Path: volume, Offset: offset, Length: wholeSectors(bytes)}
		err = s.withFile(ctx, "raw", part.Length, func(file domainxml.CopierSource, ref golibvirt.StorageVol) error {
			return fn(part, file, ref, bytes)
		})
	}
	return err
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
	err = h.withStaging(ctx, copierID(volume), func(s staging) error {
		return s.inParts(ctx, volume, size, func(part, file domainxml.CopierSource, ref golibvirt.StorageVol, n int64) error {
			source := newStreamReader(r, n, progressFrom(part.Offset, progress))
			if streamErr = h.uploadRef(ctx, action, hypervisor.Pool{Path: stagingDir}, ref, source); streamErr != nil {
				return streamErr
			}
			return h.copyByMirror(ctx, s.id, file, part, part.Length, nil)
		})
	})
	if streamErr != nil {
		return streamErr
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
		return volume, h.withStaging(ctx, h.helperID(), func(s staging) error {
			return s.inParts(ctx, volume.Path, min(limit, volume.Bytes),
				func(part, file domainxml.CopierSource, ref golibvirt.StorageVol, n int64) error {
					if err := s.fill(ctx, part, file, part.Length, nil); err != nil {
						return err
					}
					streamErr = h.downloadRef(ctx, action, ref, newStreamWriter(w, progressFrom(part.Offset, progress)), n)
					return streamErr
				})
		})
	})
	if streamErr != nil {
		return streamErr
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
