package libvirt

import (
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"path"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// inactivePool is a pool that is defined and not started.
type inactivePool struct {
	ref golibvirt.StoragePool
	doc poolXML
}

// mounts reports whether starting the pool mounts its storage, or fails.
func (p *inactivePool) mounts() bool { return p.doc.Type != "dir" }

func (p *inactivePool) public() *hypervisor.IdlePool {
	return &hypervisor.IdlePool{Name: p.doc.Name, Mounts: p.mounts()}
}

// findInactive returns the pool of a path that is defined and not started, nil when there is none.
func (h *host) findInactive(ctx context.Context, dir string) (*inactivePool, error) {
	inactive, err := ask(ctx, h, func(rpc *golibvirt.Libvirt) ([]golibvirt.StoragePool, error) {
		pools, _, err := rpc.ConnectListAllStoragePools(1, golibvirt.ConnectListStoragePoolsInactive)
		return pools, err
	})
	if err != nil {
		return nil, err
	}
	for _, ref := range inactive {
		text, err := ask(ctx, h, func(rpc *golibvirt.Libvirt) (string, error) {
			return rpc.StoragePoolGetXMLDesc(ref, 0)
		})
		if notFound(err) {
			continue
		}
		if err != nil {
			return nil, err
		}
		var doc poolXML
		if err := xml.Unmarshal([]byte(text), &doc); err == nil && path.Clean(doc.Target.Path) == dir {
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

// wake starts an inactive pool. One that is a mere folder has to have files, or somebody's word: an empty one may be
// what lies under a mount that is missing. The caller has the turn.
func (h *host) wake(ctx context.Context, p *inactivePool, dir string) error {
	if !p.mounts() && !h.isVouched(dir) {
		files := 0
		err := h.glimpse(ctx, itself(dir), func(ref golibvirt.StoragePool) error {
			volumes, err := ask(ctx, h, func(rpc *golibvirt.Libvirt) ([]golibvirt.StorageVol, error) {
				volumes, _, err := rpc.StoragePoolListAllVolumes(ref, 1, 0)
				return volumes, err
			})
			files = len(volumes)
			return err
		})
		if err != nil {
			return poolError(err)
		}
		if files == 0 {
			return fmt.Errorf("%w: libvirt's pool %s is inactive and its folder empty, "+
				"so something may have to be mounted there; if not: virsh pool-start %s",
				hypervisor.ErrState, p.doc.Name, p.doc.Name)
		}
	}
	h.poolMu.Lock()
	delete(h.vouched, dir) // it was said of the storage as it is, not as it will be after the next reboot
	h.poolMu.Unlock()
	return h.startPool(ctx, p.ref, false)
}

// itself names a directory in another way: libvirt refuses a second pool of one path, even one that only tells a size.
func itself(dir string) string { return path.Clean(dir) + "/." }

// glimpse has a transient pool on a directory for as long as look takes. The caller has the turn.
func (h *host) glimpse(ctx context.Context, dir string, look func(golibvirt.StoragePool) error) error {
	ref, err := h.transientPool(ctx, dir)
	if err != nil {
		return err
	}
	defer h.endTransientPool(ctx, ref)
	return look(ref)
}

// peekInactive tells what an inactive pool would have. The folder of one that mounts something says nothing of it.
func (h *host) peekInactive(ctx context.Context, p *inactivePool, dir string) (hypervisor.PoolInfo, error) {
	info := hypervisor.PoolInfo{Idle: p.public()}
	if p.mounts() {
		return info, nil
	}
	seen, err := h.glance(ctx, itself(dir))
	if errors.Is(poolError(err), hypervisor.ErrNotFound) {
		return info, nil
	}
	info.Capacity, info.Available = seen.Capacity, seen.Available
	return info, err
}

// volumesInactive lists the files in the folder of an inactive pool, without starting it.
func (h *host) volumesInactive(ctx context.Context, dir string) (volumes []hypervisor.Volume, err error) {
	inactive, err := h.findInactive(ctx, dir)
	if err == nil && inactive == nil {
		err = fmt.Errorf("%w: no pool has the path %s", hypervisor.ErrNotFound, dir)
	}
	if err != nil {
		return nil, err
	}
	if err := h.takePoolTurn(ctx); err != nil {
		return nil, err
	}
	defer func() { <-h.poolTurn }()
	err = h.glimpse(ctx, itself(dir), func(ref golibvirt.StoragePool) (err error) {
		volumes, err = h.volumesOf(ctx, ref)
		return err
	})
	for i := range volumes {
		volumes[i].Path = path.Join(dir, volumes[i].Name)
	}
	return volumes, err
}

// RootSize returns the size in bytes of the file system that the host's root directory is on: a pool of another size
// lies on something that was mounted.
func (h *host) RootSize(ctx context.Context) (int64, error) {
	info, err := h.glance(ctx, "/")
	return info.Capacity, h.fail("look at the root directory", err, false)
}
