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
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/storagexml"
)

// PeekPool returns the size of a pool without defining or starting it, so that planning makes no lasting change to a
// host. libvirt reports the size of a file system only through a pool. If no active pool has the path, a transient pool
// is therefore briefly created on the directory, or on its nearest existing parent if the pool is local and EnsurePool
// would create the directory. It returns ErrNotFound if a shared pool's directory is missing.
func (h *host) PeekPool(ctx context.Context, pool hypervisor.Pool) (hypervisor.PoolInfo, error) {
	if isLogical(pool) {
		return h.peekGroup(ctx, pool)
	}
	action := "pool " + pool.Path
	if isCeph(pool) {
		info, err := h.peekCephPool(ctx, pool)
		return info, h.failRead(action, err)
	}
	if !path.IsAbs(pool.Path) {
		return hypervisor.PoolInfo{}, h.failChange(action,
			fmt.Errorf("%w: want an absolute path", hypervisor.ErrRefused))
	}
	dir := path.Clean(pool.Path)
	ref, err := h.findActivePool(ctx, dir)
	if err == nil {
		h.rememberPool(dir, ref)
		info, err := h.peekActivePool(ctx, pool, ref)
		info.ReadOnly = err == nil && h.isReadOnly(ctx, dir)
		return info, h.failRead(action, err)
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
	for ; isNotFound(err) && !pool.Shared && dir != "/"; info, err = h.measureDirectory(ctx, dir) {
		dir = path.Dir(dir)
	}
	info.ReadOnly = err == nil && h.isReadOnly(ctx, dir)
	return info, h.failRead(action, err)
}

// ConfirmPool reports, without a scan, whether a pool is active and writable and has a certain file right now. It
// reports false if it takes a scan to find out.
func (h *host) ConfirmPool(ctx context.Context, pool hypervisor.Pool, file string) (confirmed bool, err error) {
	if isLogical(pool) {
		return false, nil
	}
	if isCeph(pool) {
		confirmed, err = h.cephPool(pool.Path).confirm(ctx, file)
		return confirmed, h.failRead("pool "+pool.Path, err)
	}
	dir := path.Clean(pool.Path)
	ref, known := h.knownPool(dir)
	if !known {
		ref, err = h.findActivePool(ctx, dir)
	}
	var v hypervisor.Volume
	if err == nil {
		h.rememberPool(dir, ref)
		v, err = h.describeVolume(ctx, volumeRef(ref, file))
	}
	if reply.Is(err) || isNotFound(err) {
		return false, nil
	}
	return v.Path == path.Join(dir, file) && !h.isReadOnly(ctx, dir), h.failRead("pool "+pool.Path, err)
}

// PeekVolumes returns the volumes of a pool as PeekPool last scanned them, without defining or starting the pool. It
// returns ErrNotFound if no pool has the path or its directory is missing.
func (h *host) PeekVolumes(
	ctx context.Context, pool hypervisor.Pool, describe hypervisor.Selection,
) ([]hypervisor.Volume, error) {
	if isLogical(pool) {
		return h.peekLogical(ctx, pool, describe)
	}
	action, dir := "look at volumes of "+pool.Path, path.Clean(pool.Path)
	if isCeph(pool) {
		volumes, err := h.peekCephVolumes(ctx, pool, describe)
		return volumes, h.failRead(action, err)
	}
	if ref, known := h.knownPool(dir); known {
		if volumes, err := h.describeVolumes(ctx, ref, describe); !reply.Is(err) {
			return volumes, h.failRead(action, err)
		}
	}
	ref, err := h.findActivePool(ctx, dir)
	if isNotFound(err) {
		volumes, err := h.peekInactiveVolumes(ctx, dir, describe)
		return volumes, h.failRead(action, mapPoolError(err))
	}
	if err != nil {
		return nil, h.failRead(action, mapPoolError(err))
	}
	volumes, err := h.describeVolumes(ctx, ref, describe)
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
		info, err = h.readPoolSize(ctx, ref)
		return err
	})
	return info, err
}

// maxTransientPools is how many transient pools can look at one directory at once.
const maxTransientPools = 32

// createTransientPool starts a transient pool on dir, which lasts until it is destroyed or the host reboots. libvirt
// refuses a second pool with the same path, so each spells it differently: dir/., dir/./. and so on. The plain path
// stays free, so that nobody takes this pool for a lasting one.
func (h *host) createTransientPool(ctx context.Context, dir string) (golibvirt.StoragePool, error) {
	return h.createTransientPoolAs(ctx, dir, uuid.New())
}

func (h *host) createTransientPoolAs(
	ctx context.Context, dir string, id uuid.UUID,
) (ref golibvirt.StoragePool, err error) {
	ctx = hypervisor.ForMeasuring(ctx)
	for n := 1; n <= maxTransientPools; n++ {
		alias := strings.TrimSuffix(path.Clean(dir), "/") + strings.Repeat("/.", n)
		text := storagexml.EncodePool(storagexml.TemporaryName(time.Now()), id, alias)
		ref, err = query(forNewPool(ctx, dir), h, func(rpc *golibvirt.Libvirt) (golibvirt.StoragePool, error) {
			return rpc.StoragePoolCreateXML(text, 0)
		})
		if !reply.HasCode(err, golibvirt.ErrOperationFailed) {
			break
		}
		if other, err := h.searchPool(ctx, alias); err == nil && storagexml.IsAbandoned(other.Name, time.Now()) {
			h.destroyTransientPool(ctx, other)
		}
	}
	if err == nil {
		h.hangs.folders.Store(ref.Name, path.Clean(dir))
	}
	return ref, mapPoolError(err)
}

// createOnlyPool starts a transient pool on dir itself. Only one pool can have that path, and each has another name.
// Ending an earlier one therefore fences off the late calls that name it.
func (h *host) createOnlyPool(
	ctx context.Context, dir string, flags golibvirt.StoragePoolCreateFlags,
) (golibvirt.StoragePool, error) {
	create := func(rpc *golibvirt.Libvirt) (golibvirt.StoragePool, error) {
		text := storagexml.EncodePool(storagexml.TemporaryName(time.Now()), uuid.New(), dir)
		return rpc.StoragePoolCreateXML(text, flags)
	}
	pool, err := query(forNewPool(ctx, dir), h, create)
	if reply.HasCode(err, golibvirt.ErrOperationFailed) {
		if earlier, err := h.searchPool(ctx, dir); err == nil && storagexml.IsTemporary(earlier.Name) {
			h.destroyTransientPool(ctx, earlier)
		}
		pool, err = query(forNewPool(ctx, dir), h, create)
	}
	if err == nil {
		h.hangs.folders.Store(pool.Name, dir)
	}
	return pool, mapPoolError(err)
}

// cleanupTimeout bounds the removal of a temporary pool or file, which goes on after the caller's context has ended.
const cleanupTimeout = 10 * time.Second

func (h *host) destroyTransientPool(ctx context.Context, ref golibvirt.StoragePool) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), h.opts.stretch(cleanupTimeout))
	defer cancel()
	defer h.hangs.folders.Delete(ref.Name)
	ctx = needing(ctx, storageNeed{dir: h.hangs.folderOf(ref.Name), altersList: true})
	_ = h.do(ctx, func(rpc *golibvirt.Libvirt) error { return rpc.StoragePoolDestroy(ref) })
}
