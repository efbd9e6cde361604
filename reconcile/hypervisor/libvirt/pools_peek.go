package libvirt

import (
	"context"
	"encoding/xml"
	"fmt"
	"path"

	golibvirt "github.com/digitalocean/go-libvirt"
	"github.com/google/uuid"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// PeekPool returns the size of a pool without defining or starting it, so that planning makes no lasting change to a
// host. libvirt reports the size of a file system only through a pool. If no active pool has the path, a transient pool
// is therefore briefly created on the directory, or on its nearest existing parent if the pool is local and EnsurePool
// would create the directory. It returns ErrNotFound if a shared pool's directory is missing.
func (h *host) PeekPool(ctx context.Context, pool hypervisor.Pool) (hypervisor.PoolInfo, error) {
	action := "pool " + pool.Path
	if !path.IsAbs(pool.Path) {
		return hypervisor.PoolInfo{}, h.failChange(action,
			fmt.Errorf("%w: want an absolute path", hypervisor.ErrRefused))
	}
	dir := path.Clean(pool.Path)
	ref, err := query(ctx, h, func(rpc *golibvirt.Libvirt) (golibvirt.StoragePool, error) {
		return rpc.StoragePoolLookupByTargetPath(dir)
	})
	if err == nil {
		h.rememberPool(dir, ref)
		return h.EnsurePool(ctx, pool)
	}
	if !isNotFound(err) {
		return hypervisor.PoolInfo{}, h.failRead(action, err)
	}
	inactive, err := h.findInactivePool(ctx, dir)
	if err != nil {
		return hypervisor.PoolInfo{}, h.failRead(action, err)
	}
	if inactive != nil {
		info, err := h.peekInactivePool(ctx, inactive, dir)
		return info, h.failRead(action, err)
	}
	info, err := h.measureDirectory(ctx, dir)
	for ; isNotFound(mapPoolError(err)) && !pool.Shared && dir != "/"; info, err = h.measureDirectory(ctx, dir) {
		dir = path.Dir(dir)
	}
	return info, h.failRead(action, mapPoolError(err))
}

// PeekVolumes returns the volumes of a pool as PeekPool last scanned them, without defining or starting the pool. It
// returns ErrNotFound if no pool has the path or its directory is missing.
func (h *host) PeekVolumes(ctx context.Context, pool hypervisor.Pool) ([]hypervisor.Volume, error) {
	action, dir := "look at volumes of "+pool.Path, path.Clean(pool.Path)
	ref, err := query(ctx, h, func(rpc *golibvirt.Libvirt) (golibvirt.StoragePool, error) {
		return rpc.StoragePoolLookupByTargetPath(dir)
	})
	if isNotFound(err) {
		volumes, err := h.peekInactiveVolumes(ctx, dir)
		return volumes, h.failRead(action, mapPoolError(err))
	}
	if err != nil {
		return nil, h.failRead(action, mapPoolError(err))
	}
	volumes, err := h.describeVolumes(ctx, ref)
	return volumes, h.failRead(action, mapPoolError(err))
}

// measureDirectory returns the size of the file system that holds dir, using a transient pool.
func (h *host) measureDirectory(ctx context.Context, dir string) (hypervisor.PoolInfo, error) {
	if err := h.lockPools(ctx); err != nil {
		return hypervisor.PoolInfo{}, err
	}
	defer func() { <-h.poolLock }()
	var info hypervisor.PoolInfo
	err := h.withTransientPool(ctx, dir, func(ref golibvirt.StoragePool) (err error) {
		info, err = query(ctx, h, func(rpc *golibvirt.Libvirt) (hypervisor.PoolInfo, error) {
			_, capacity, _, available, err := rpc.StoragePoolGetInfo(ref)
			return hypervisor.PoolInfo{Capacity: int64(capacity), Available: int64(available)}, err
		})
		return err
	})
	return info, err
}

// createTransientPool starts a transient pool on dir. The pool disappears when it is destroyed or libvirtd stops.
func (h *host) createTransientPool(ctx context.Context, dir string) (golibvirt.StoragePool, error) {
	id := uuid.New() // two controllers may do this at the same time
	text, err := xml.Marshal(poolXML{
		Type: "dir", Name: "np-look-" + id.String()[:8], UUID: id.String(), Target: poolTarget{Path: dir},
	})
	if err != nil {
		return golibvirt.StoragePool{}, err
	}
	return query(ctx, h, func(rpc *golibvirt.Libvirt) (golibvirt.StoragePool, error) {
		return rpc.StoragePoolCreateXML(string(text), 0)
	})
}

func (h *host) destroyTransientPool(ctx context.Context, ref golibvirt.StoragePool) {
	_ = h.do(ctx, func(rpc *golibvirt.Libvirt) error { return rpc.StoragePoolDestroy(ref) })
}
