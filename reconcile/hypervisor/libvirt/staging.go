package libvirt

import (
	"context"
	"fmt"
	"path"
	"strings"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"
	"github.com/google/uuid"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/storagexml"
)

// stagingDir holds the temporary files of copies. QEMU may use it under every security policy.
const stagingDir = "/var/lib/libvirt/images"

// staging makes the temporary files of one copier.
type staging struct {
	h    *host
	id   uuid.UUID // the copier's
	pool golibvirt.StoragePool
}

// withStaging ends any earlier copier with this UUID, removes what crashes have left, and calls fn.
func (h *host) withStaging(ctx context.Context, id uuid.UUID, fn func(staging) error) error {
	if err := h.endCopier(ctx, id); err != nil {
		return err
	}
	pool, err := h.findActivePool(ctx, stagingDir)
	if isNotFound(err) || hypervisor.IsPoolSilent(err) {
		if pool, err = h.createTransientPool(ctx, stagingDir); err == nil {
			defer h.destroyTransientPool(ctx, pool)
		} else if isNotFound(err) {
			pool, err = h.openPool(ctx, hypervisor.Pool{Path: stagingDir})
		}
	}
	if err == nil {
		s := staging{h, id, pool}
		s.sweep(ctx)
		err = fn(s)
	}
	if isNotFound(err) { // Callers would take that for a statement about their volume.
		return fmt.Errorf("%w: a temporary object has vanished: %v", hypervisor.ErrAborted, err)
	}
	return err
}

// token is part of the names of this copier's files.
func (s staging) token() string { return s.id.String()[29:] }

// sweep removes this copier's files, and the abandoned ones of others. A long copy doesn't mind if its overlay goes.
func (s staging) sweep(ctx context.Context) {
	files, _ := s.h.listVolumeRefs(ctx, s.pool) // The next copy tries again.
	for _, file := range files {
		if storagexml.IsTemporary(file.Name) && strings.HasSuffix(file.Name[:len(file.Name)-1], "-"+s.token()) ||
			storagexml.IsAbandoned(file.Name, time.Now()) {
			s.removeFile(ctx, file)
		}
	}
}

func (s staging) removeFile(ctx context.Context, file golibvirt.StorageVol) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), s.h.opts.stretch(cleanupTimeout))
	defer cancel()
	_ = s.h.deleteVolumeRef(ctx, file) // It is left to sweep.
}

// withFile calls fn with an empty temporary file. There can be one of each format at a time.
func (s staging) withFile(
	ctx context.Context, format string, bytes int64, fn func(domainxml.CopierSource, golibvirt.StorageVol) error,
) error {
	permissions, err := s.h.filePermissions(ctx, s.pool, stagingDir)
	if err != nil {
		return err
	}
	spec := hypervisor.VolumeSpec{
		Name: storagexml.TemporaryNameWith(time.Now(), s.token()+format[:1]), Format: format, Bytes: bytes,
	}
	file := domainxml.CopierSource{Path: path.Join(stagingDir, spec.Name), Format: format}
	defer s.removeFile(ctx, volumeRef(s.pool, spec.Name))
	ref, err := s.h.createVolumeXML(ctx, s.pool, storagexml.EncodeVolume(spec, permissions))
	if err != nil {
		return fmt.Errorf("a temporary file in %s: %w", stagingDir, mapWriteError(err))
	}
	return fn(file, ref)
}
