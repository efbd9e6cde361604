package libvirt

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/storagexml"
)

// checkVolumeName refuses names that would escape the pool's directory.
func checkVolumeName(name string) error {
	if name == "" || name == "." || name == ".." || strings.ContainsRune(name, '/') {
		return fmt.Errorf("%w: volume name %q", hypervisor.ErrRefused, name)
	}
	return nil
}

// rescanPool returns the libvirt pool of a path, just rescanned.
func (h *host) rescanPool(ctx context.Context, pool hypervisor.Pool) (golibvirt.StoragePool, error) {
	ref, err := h.lookupPool(ctx, pool)
	if err != nil {
		return ref, err
	}
	err = h.refreshPool(ctx, ref)
	if isNotFound(err) || errors.Is(sentinelFor(err, readCall), hypervisor.ErrState) {
		// The cached pool was undefined or stopped. Look it up once more.
		h.forgetPool(pool)
		if ref, err = h.lookupPool(ctx, pool); err == nil {
			err = h.refreshPool(ctx, ref)
		}
	}
	return ref, mapPoolError(err)
}

// lookupVolume rescans the pool and looks up a volume in it.
func (h *host) lookupVolume(ctx context.Context, pool hypervisor.Pool, name string) (golibvirt.StorageVol, error) {
	if err := checkVolumeName(name); err != nil {
		return golibvirt.StorageVol{}, err
	}
	ref, err := h.rescanPool(ctx, pool)
	if err != nil {
		return golibvirt.StorageVol{}, err
	}
	return h.lookupInPool(ctx, ref, name)
}

func (h *host) lookupInPool(
	ctx context.Context, pool golibvirt.StoragePool, name string,
) (golibvirt.StorageVol, error) {
	return query(ctx, h, func(rpc *golibvirt.Libvirt) (golibvirt.StorageVol, error) {
		return rpc.StorageVolLookupByName(pool, name)
	})
}

// ListVolumes implements hypervisor.Storage.
func (h *host) ListVolumes(ctx context.Context, pool hypervisor.Pool) ([]hypervisor.Volume, error) {
	action := "list volumes of " + pool.Path
	ref, err := h.rescanPool(ctx, pool)
	if err != nil {
		return nil, h.failRead(action, err)
	}
	volumes, err := h.describeVolumes(ctx, ref)
	return volumes, h.failRead(action, err)
}

// describeVolumes describes the volumes of a pool as they were when it was last scanned, in order of name.
func (h *host) describeVolumes(ctx context.Context, ref golibvirt.StoragePool) ([]hypervisor.Volume, error) {
	refs, err := h.listVolumeRefs(ctx, ref)
	if err != nil {
		return nil, err
	}
	found := make([]*hypervisor.Volume, len(refs))
	err = runConcurrently(len(refs), callSlots, func(i int) error {
		volume, err := h.describeVolume(ctx, refs[i])
		switch {
		case err == nil:
			found[i] = &volume
		case isNotFound(err), reply.HasErrno(err, reply.ENOENT):
			return nil // gone since it was listed
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	var volumes []hypervisor.Volume
	for _, one := range found {
		if one != nil {
			volumes = append(volumes, *one)
		}
	}
	slices.SortFunc(volumes, func(a, b hypervisor.Volume) int { return cmp.Compare(a.Name, b.Name) })
	return volumes, nil
}

func (h *host) describeVolume(ctx context.Context, ref golibvirt.StorageVol) (hypervisor.Volume, error) {
	text, err := h.readVolumeXML(ctx, ref)
	if err != nil {
		return hypervisor.Volume{}, err
	}
	return storagexml.DecodeVolume(text)
}

func (h *host) listVolumeRefs(ctx context.Context, ref golibvirt.StoragePool) ([]golibvirt.StorageVol, error) {
	return query(ctx, h, func(rpc *golibvirt.Libvirt) ([]golibvirt.StorageVol, error) {
		volumes, _, err := rpc.StoragePoolListAllVolumes(ref, 1, 0)
		return volumes, err
	})
}

func (h *host) readVolumeXML(ctx context.Context, ref golibvirt.StorageVol) (string, error) {
	return query(ctx, h, func(rpc *golibvirt.Libvirt) (string, error) { return rpc.StorageVolGetXMLDesc(ref, 0) })
}

// GetVolume implements hypervisor.Storage.
func (h *host) GetVolume(ctx context.Context, pool hypervisor.Pool, name string) (hypervisor.Volume, error) {
	action := "read volume " + path.Join(pool.Path, name)
	ref, err := h.lookupVolume(ctx, pool, name)
	if err != nil {
		return hypervisor.Volume{}, h.failRead(action, err)
	}
	volume, err := h.describeVolume(ctx, ref)
	return volume, h.failRead(action, mapPoolError(err))
}

// CreateVolume implements hypervisor.Storage. The pool is rescanned first, because libvirt would overwrite a qcow2 file
// that it doesn't know about.
func (h *host) CreateVolume(
	ctx context.Context, pool hypervisor.Pool, spec hypervisor.VolumeSpec,
) (hypervisor.Volume, error) {
	action := "create volume " + path.Join(pool.Path, spec.Name)
	if err := checkVolumeName(spec.Name); err != nil {
		return hypervisor.Volume{}, h.failChange(action, err)
	}
	if err := storagexml.CheckVolume(spec); err != nil {
		return hypervisor.Volume{}, h.failAs(action, hypervisor.ErrRefused, "%v", err)
	}
	ref, err := h.rescanPool(ctx, pool)
	if err != nil {
		return hypervisor.Volume{}, h.failRead(action, err)
	}
	permissions, err := h.filePermissions(ctx, ref, pool.Path)
	if err != nil {
		return hypervisor.Volume{}, h.failRead(action, err)
	}
	// libvirt rounds the size of a new qcow2 file up to KiB, and QEMU copies only between disks of equal size. A resize
	// is exact to the sector.
	exact := spec.Bytes
	if spec.Format == "qcow2" && exact > 1<<10 {
		spec.Bytes -= exact % (1 << 10)
	}
	created, err := h.createVolumeXML(ctx, ref, storagexml.EncodeVolume(spec, permissions))
	if err != nil {
		return hypervisor.Volume{}, h.failChange(action, h.explainCreateError(ctx, ref, pool, spec.Name, err))
	}
	if exact > spec.Bytes {
		if err := h.resizeVolumeRef(ctx, created, path.Join(pool.Path, spec.Name), exact); err != nil {
			return hypervisor.Volume{}, h.failChange(action, err)
		}
	}
	volume, err := h.describeVolume(ctx, created)
	if permissions != nil {
		doc, readErr := h.readPoolXML(ctx, ref)
		volume.Exposed = readErr == nil && doc.Exposes(permissions)
	}
	return volume, h.failChange(action, err)
}

func (h *host) createVolumeXML(
	ctx context.Context, ref golibvirt.StoragePool, text string,
) (golibvirt.StorageVol, error) {
	return query(ctx, h, func(rpc *golibvirt.Libvirt) (golibvirt.StorageVol, error) {
		return rpc.StorageVolCreateXML(ref, text, 0)
	})
}

// explainCreateError finds out why a volume wasn't created, where libvirt's code doesn't tell.
func (h *host) explainCreateError(
	ctx context.Context, ref golibvirt.StoragePool, pool hypervisor.Pool, name string, err error,
) error {
	switch {
	case reply.HasErrno(err, reply.EEXIST):
		return fmt.Errorf("%w: %w", hypervisor.ErrExists, err)
	case reply.HasCode(err, golibvirt.ErrOperationInvalid): // Another host may have created it since the scan.
		if _, readErr := h.lookupVolume(ctx, pool, name); readErr == nil {
			return fmt.Errorf("%w: %w", hypervisor.ErrExists, err)
		}
	case errors.Is(sentinelFor(err, changeCall), hypervisor.ErrRefused): // A failure of qemu-img has no errno.
		if _, fault := h.probePermissions(ctx, ref, pool.Path); errors.As(fault, new(*hypervisor.PoolError)) {
			return fault
		}
	}
	return mapWriteError(err)
}

// ResizeVolume implements hypervisor.Storage.
func (h *host) ResizeVolume(ctx context.Context, pool hypervisor.Pool, name string, bytes int64) error {
	action := "resize volume " + path.Join(pool.Path, name)
	ref, err := h.lookupVolume(ctx, pool, name)
	if err != nil {
		return h.failRead(action, err)
	}
	return h.failChange(action, h.resizeVolumeRef(ctx, ref, path.Join(pool.Path, name), bytes))
}

// DeleteVolume implements hypervisor.Storage.
func (h *host) DeleteVolume(ctx context.Context, pool hypervisor.Pool, name string) error {
	action := "delete volume " + path.Join(pool.Path, name)
	ref, err := h.lookupVolume(ctx, pool, name)
	if err != nil {
		return h.failRead(action, err)
	}
	return h.failChange(action, h.deleteVolumeRef(ctx, ref))
}

func (h *host) deleteVolumeRef(ctx context.Context, ref golibvirt.StorageVol) error {
	return mapWriteError(h.do(ctx, func(rpc *golibvirt.Libvirt) error { return rpc.StorageVolDelete(ref, 0) }))
}
