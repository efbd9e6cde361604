package libvirt

import (
	"context"
	"fmt"
	"path"

	golibvirt "github.com/digitalocean/go-libvirt"
	"github.com/google/uuid"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/rpcconn"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/storagexml"
)

// poolNamespace is the UUID namespace of the pools that the driver defines. A path has the same UUID on every host.
var poolNamespace = uuid.MustParse("6f8f5d2e-6d8e-5a53-9b1c-6b1f0a3c7f10")

// poolDefinition returns the XML of a new pool for dir.
func poolDefinition(dir string) string {
	ref := ownPoolRef(dir)
	return storagexml.EncodePool(ref.Name, uuid.UUID(ref.UUID), dir)
}

// ownPoolRef names the pool that the driver defines for a path.
func ownPoolRef(dir string) golibvirt.StoragePool {
	id := uuid.NewSHA1(poolNamespace, []byte(dir))
	return golibvirt.StoragePool{Name: "np-" + id.String()[:8], UUID: golibvirt.UUID(id)}
}

// EnsurePool implements hypervisor.Storage. It uses any libvirt pool that has the path. Otherwise it defines one, named
// np- followed by eight digits derived from the path. That pool has no autostart: EnsurePool starts it on demand, by
// which time any share beneath it is mounted.
func (h *host) EnsurePool(ctx context.Context, pool hypervisor.Pool) (hypervisor.PoolInfo, error) {
	if isLogical(pool) {
		return h.ensureGroup(ctx, pool)
	}
	if isCeph(pool) {
		return h.ensureCephPool(ctx, pool)
	}
	if parent, ok := pool.Parent(); ok {
		return h.ensureSubfolder(ctx, pool, parent)
	}
	action := "pool " + pool.Path
	ref, err := h.openPool(ctx, pool)
	if err != nil {
		return hypervisor.PoolInfo{}, h.failChange(action, err)
	}
	info, err := h.measurePool(ctx, pool, ref)
	return info, h.failRead(action, err)
}

// measurePool returns the size of an active pool, which libvirt learns only in a scan.
func (h *host) measurePool(
	ctx context.Context, pool hypervisor.Pool, ref golibvirt.StoragePool,
) (hypervisor.PoolInfo, error) {
	if err := h.refreshPool(ctx, ref); err != nil {
		h.forgetPool(pool)
		return hypervisor.PoolInfo{}, mapPoolError(err)
	}
	return h.readPoolSize(ctx, ref)
}

func (h *host) readPoolSize(ctx context.Context, ref golibvirt.StoragePool) (hypervisor.PoolInfo, error) {
	return query(h.forPool(ctx, ref.Name), h, func(rpc *golibvirt.Libvirt) (hypervisor.PoolInfo, error) {
		_, capacity, _, available, err := rpc.StoragePoolGetInfo(ref)
		return hypervisor.PoolInfo{Capacity: int64(capacity), Available: int64(available)}, err
	})
}

func (h *host) readPoolXML(ctx context.Context, ref golibvirt.StoragePool) (storagexml.Pool, error) {
	text, err := query(h.forPool(ctx, ref.Name), h, func(rpc *golibvirt.Libvirt) (string, error) {
		return rpc.StoragePoolGetXMLDesc(ref, 0)
	})
	if err != nil {
		return storagexml.Pool{}, err
	}
	return storagexml.DecodePool(text)
}

// lookupPool returns the libvirt pool for a path, and starts it if necessary. Unlike openPool, it never defines one.
func (h *host) lookupPool(ctx context.Context, pool hypervisor.Pool) (golibvirt.StoragePool, error) {
	dir := path.Clean(pool.Path)
	if ref, ok := h.knownPool(dir); ok {
		return ref, nil
	}
	if isSubfolder(pool) {
		return h.openSubfolder(ctx, pool)
	}
	if err := h.lockPools(ctx); err != nil {
		return golibvirt.StoragePool{}, err
	}
	defer func() { <-h.poolLock }()
	ref, err := h.findPool(ctx, dir)
	if err == nil {
		h.rememberPool(dir, ref)
	}
	return ref, err
}

// openPool finds or defines the pool, and starts it.
func (h *host) openPool(ctx context.Context, pool hypervisor.Pool) (golibvirt.StoragePool, error) {
	if !path.IsAbs(pool.Path) {
		return golibvirt.StoragePool{}, fmt.Errorf("%w: want an absolute path", hypervisor.ErrRefused)
	}
	if err := h.lockPools(ctx); err != nil {
		return golibvirt.StoragePool{}, err
	}
	defer func() { <-h.poolLock }()
	dir := path.Clean(pool.Path)
	ref, err := h.findPool(ctx, dir)
	if isNotFound(err) {
		ref, err = h.createPool(ctx, pool)
	}
	if err == nil {
		h.rememberPool(dir, ref)
	}
	return ref, mapPoolError(err)
}

// lockPools acquires poolLock, or fails when ctx ends.
func (h *host) lockPools(ctx context.Context) error {
	select {
	case h.poolLock <- struct{}{}:
		return nil
	case <-ctx.Done():
		return &rpcconn.NotSentError{Err: ctx.Err()}
	}
}

func (h *host) knownPool(dir string) (golibvirt.StoragePool, bool) {
	h.poolMu.Lock()
	defer h.poolMu.Unlock()
	ref, ok := h.pools[dir]
	return ref, ok
}

func (h *host) rememberPool(dir string, ref golibvirt.StoragePool) {
	h.poolMu.Lock()
	defer h.poolMu.Unlock()
	h.pools[dir] = ref
	h.hangs.folders.Store(ref.Name, dir)
}

func (h *host) forgetPool(pool hypervisor.Pool) {
	h.poolMu.Lock()
	defer h.poolMu.Unlock()
	delete(h.pools, path.Clean(pool.Path))
}

// findPool returns the active pool with the given path. Failing that, it starts an inactive one if its storage is
// present.
func (h *host) findPool(ctx context.Context, dir string) (golibvirt.StoragePool, error) {
	ref, err := h.findActivePool(ctx, dir)
	if err == nil || !isNotFound(err) {
		return ref, err
	}
	inactive, err := h.findInactivePool(ctx, dir)
	if err != nil {
		return golibvirt.StoragePool{}, err
	}
	if inactive != nil {
		return inactive.ref, h.startInactivePool(ctx, inactive, dir)
	}
	return golibvirt.StoragePool{}, fmt.Errorf("%w: no pool has the path %s", hypervisor.ErrNotFound, dir)
}

// createPool defines and starts a pool, creating the directory of a local one. If libvirt refuses the start, the
// definition is removed again.
func (h *host) createPool(ctx context.Context, pool hypervisor.Pool) (golibvirt.StoragePool, error) {
	adding := forNewPool(ctx, pool.Path)
	ref, err := query(adding, h, func(rpc *golibvirt.Libvirt) (golibvirt.StoragePool, error) {
		return rpc.StoragePoolDefineXML(poolDefinition(path.Clean(pool.Path)), 0)
	})
	if err != nil {
		return ref, err
	}
	h.hangs.folders.Store(ref.Name, path.Clean(pool.Path))
	flags := golibvirt.StoragePoolCreateWithBuild
	if pool.Shared {
		flags = golibvirt.StoragePoolCreateNormal
	}
	err = h.startPool(ctx, ref, flags)
	if reply.Is(err) {
		// The start error takes precedence.
		_ = h.do(adding, func(rpc *golibvirt.Libvirt) error { return rpc.StoragePoolUndefine(ref) })
	}
	return ref, err
}

// startPool starts a pool unless it is already active.
func (h *host) startPool(ctx context.Context, ref golibvirt.StoragePool, flags golibvirt.StoragePoolCreateFlags) error {
	ctx = h.forPool(hypervisor.ForMeasuring(ctx), ref.Name)
	err := h.do(ctx, func(rpc *golibvirt.Libvirt) error { return rpc.StoragePoolCreate(ref, flags) })
	if reply.HasCode(err, golibvirt.ErrOperationInvalid) {
		return nil // another client has just started it
	}
	return err
}
