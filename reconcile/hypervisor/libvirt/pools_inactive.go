package libvirt

import (
	"context"
	"fmt"
	"path"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/storagexml"
)

// inactivePool is a pool that is defined and not started.
type inactivePool struct {
	ref golibvirt.StoragePool
	doc storagexml.Pool
}

// mountsStorage reports whether starting the pool mounts its storage, and so fails if the storage is missing.
func (p *inactivePool) mountsStorage() bool { return p.doc.Type != "dir" }

func (p *inactivePool) describe() *hypervisor.InactivePool {
	return &hypervisor.InactivePool{Name: p.doc.Name, Mounts: p.mountsStorage()}
}

// findInactivePool returns the inactive pool with the given path, or nil if there is none.
func (h *host) findInactivePool(ctx context.Context, dir string) (*inactivePool, error) {
	if guess, err := h.guessPool(ctx, dir); err != nil {
		return nil, err
	} else if guess != nil && !guess.isActive {
		return &guess.inactivePool, nil
	}
	inactive, err := query(forSearch(ctx), h, func(rpc *golibvirt.Libvirt) ([]golibvirt.StoragePool, error) {
		pools, _, err := rpc.ConnectListAllStoragePools(1, golibvirt.ConnectListStoragePoolsInactive)
		return pools, err
	})
	if hypervisor.IsPoolSilent(err) && h.isPathFree(ctx, dir) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	for _, ref := range inactive {
		doc, err := h.readPoolXML(ctx, ref)
		if isNotFound(err) {
			continue
		}
		if err != nil {
			return nil, err
		}
		if path.Clean(doc.Path) == dir {
			h.hangs.folders.Store(ref.Name, dir)
			return &inactivePool{ref, doc}, nil
		}
	}
	return nil, nil
}

// VouchPool implements hypervisor.Storage.
func (h *host) VouchPool(pool hypervisor.Pool) {
	h.poolMu.Lock()
	defer h.poolMu.Unlock()
	h.vouched[path.Clean(pool.Path)] = true
}

func (h *host) isVouched(dir string) bool {
	h.poolMu.Lock()
	defer h.poolMu.Unlock()
	return h.vouched[dir]
}

// startInactivePool starts an inactive pool. A plain directory must contain files or have been passed to VouchPool,
// because an empty one may be the mount point of missing storage. The caller must hold poolLock.
func (h *host) startInactivePool(ctx context.Context, p *inactivePool, dir string) error {
	if !p.mountsStorage() && !h.isVouched(dir) {
		var files int32
		err := h.withTransientPool(ctx, dir, func(ref golibvirt.StoragePool) (err error) {
			files, err = query(h.forPool(ctx, ref.Name), h, func(rpc *golibvirt.Libvirt) (int32, error) {
				return rpc.StoragePoolNumOfVolumes(ref)
			})
			return err
		})
		if err != nil {
			return mapPoolError(err)
		}
		if files == 0 {
			return fmt.Errorf("%w: libvirt's pool %s is inactive and its folder empty, "+
				"so something may have to be mounted there; if not: "+
				"virsh pool-start %[2]s && virsh pool-autostart %[2]s",
				hypervisor.ErrState, p.doc.Name)
		}
	}
	h.poolMu.Lock()
	delete(h.vouched, dir) // the storage may be missing again after the next reboot
	h.poolMu.Unlock()
	return h.startPool(ctx, p.ref, golibvirt.StoragePoolCreateNormal)
}

// withTransientPool calls fn with a transient pool on dir, and destroys the pool afterwards.
func (h *host) withTransientPool(ctx context.Context, dir string, fn func(golibvirt.StoragePool) error) error {
	ref, err := h.createTransientPool(ctx, dir)
	if err != nil {
		return err
	}
	defer h.destroyTransientPool(ctx, ref)
	return fn(ref)
}

// peekInactivePool describes an inactive pool without starting it. The sizes stay zero for a pool that mounts its
// storage, because those of its mount point would be misleading.
func (h *host) peekInactivePool(ctx context.Context, p *inactivePool, dir string) (hypervisor.PoolInfo, error) {
	info := hypervisor.PoolInfo{Idle: p.describe()}
	if p.mountsStorage() {
		return info, nil
	}
	seen, err := h.measureDirectory(ctx, dir)
	if isNotFound(err) {
		return info, nil
	}
	info.Capacity, info.Available = seen.Capacity, seen.Available
	info.ReadOnly = err == nil && h.isReadOnly(ctx, dir)
	return info, err
}

// peekInactiveVolumes lists the files in the folder of an inactive pool, without starting it.
func (h *host) peekInactiveVolumes(
	ctx context.Context, dir string, describe hypervisor.Selection,
) (volumes []hypervisor.Volume, err error) {
	inactive, err := h.findInactivePool(ctx, dir)
	if err == nil && inactive == nil {
		err = fmt.Errorf("%w: no pool has the path %s", hypervisor.ErrNotFound, dir)
	}
	if err != nil {
		return nil, err
	}
	if err := h.lockPools(ctx); err != nil {
		return nil, err
	}
	defer func() { <-h.poolLock }()
	err = h.withTransientPool(ctx, dir, func(ref golibvirt.StoragePool) (err error) {
		volumes, err = h.describeVolumes(ctx, ref, describe)
		return err
	})
	for i := range volumes {
		volumes[i].Path = path.Join(dir, volumes[i].Name)
	}
	return volumes, err
}

// RootSize returns the size in bytes of the host's root file system. A pool of any other size must be on a separate
// mount.
func (h *host) RootSize(ctx context.Context) (int64, error) {
	info, err := h.measureDirectory(ctx, "/")
	return info.Capacity, h.failRead("look at the root directory", err)
}
