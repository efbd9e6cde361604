package libvirt

import (
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"path"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"
	"github.com/google/uuid"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/rpcconn"
)

// poolNamespace is the UUID namespace of the pools that the driver defines. A path has the same UUID on every host.
var poolNamespace = uuid.MustParse("6f8f5d2e-6d8e-5a53-9b1c-6b1f0a3c7f10")

type poolXML struct {
	XMLName xml.Name   `xml:"pool"`
	Type    string     `xml:"type,attr"`
	Name    string     `xml:"name"`
	UUID    string     `xml:"uuid"`
	Target  poolTarget `xml:"target"`
}

type poolTarget struct {
	Path string `xml:"path"`
}

// poolDefinition returns the XML of a new pool for dir.
func poolDefinition(dir string) (string, error) {
	id := uuid.NewSHA1(poolNamespace, []byte(dir))
	text, err := xml.Marshal(poolXML{
		Type: "dir", Name: "np-" + id.String()[:8], UUID: id.String(), Target: poolTarget{Path: dir},
	})
	return string(text), err
}

// EnsurePool implements hypervisor.Storage. It uses any libvirt pool that has the path. Otherwise it defines one, named
// np- followed by eight digits derived from the path. That pool has no autostart: EnsurePool starts it on demand, by
// which time any share beneath it is mounted.
func (h *host) EnsurePool(ctx context.Context, pool hypervisor.Pool) (hypervisor.PoolInfo, error) {
	action := "pool " + pool.Path
	ref, err := h.openPool(ctx, pool)
	if err != nil {
		return hypervisor.PoolInfo{}, h.failChange(action, err)
	}
	if err := h.refreshPool(ctx, ref); err != nil {
		h.forgetPool(pool)
		return hypervisor.PoolInfo{}, h.failRead(action, mapPoolError(err))
	}
	info, err := query(ctx, h, func(rpc *golibvirt.Libvirt) (hypervisor.PoolInfo, error) {
		_, capacity, _, available, err := rpc.StoragePoolGetInfo(ref)
		return hypervisor.PoolInfo{Capacity: int64(capacity), Available: int64(available)}, err
	})
	return info, h.failRead(action, err)
}

// mapPoolError wraps libvirt's error for a missing directory in ErrNotFound.
func mapPoolError(err error) error {
	if hasErrorText(err, "No such file or directory") {
		return fmt.Errorf("%w: %w", hypervisor.ErrNotFound, err)
	}
	return err
}

// lookupPool returns the libvirt pool for a path, and starts it if necessary. Unlike openPool, it never defines one.
func (h *host) lookupPool(ctx context.Context, pool hypervisor.Pool) (golibvirt.StoragePool, error) {
	dir := path.Clean(pool.Path)
	if ref, ok := h.knownPool(dir); ok {
		return ref, nil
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
}

func (h *host) forgetPool(pool hypervisor.Pool) {
	h.poolMu.Lock()
	defer h.poolMu.Unlock()
	delete(h.pools, path.Clean(pool.Path))
}

// findPool returns the active pool with the given path. Failing that, it starts an inactive one if its storage is
// present.
func (h *host) findPool(ctx context.Context, dir string) (golibvirt.StoragePool, error) {
	ref, err := query(ctx, h, func(rpc *golibvirt.Libvirt) (golibvirt.StoragePool, error) {
		return rpc.StoragePoolLookupByTargetPath(dir)
	})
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
	text, err := poolDefinition(path.Clean(pool.Path))
	if err != nil {
		return golibvirt.StoragePool{}, err
	}
	ref, err := query(ctx, h, func(rpc *golibvirt.Libvirt) (golibvirt.StoragePool, error) {
		return rpc.StoragePoolDefineXML(text, 0)
	})
	if err != nil {
		return ref, err
	}
	flags := golibvirt.StoragePoolCreateWithBuild
	if pool.Shared {
		flags = golibvirt.StoragePoolCreateNormal
	}
	err = h.startPool(ctx, ref, flags)
	if libvirtErr := new(golibvirt.Error); errors.As(err, libvirtErr) {
		// The error to report is that of the start.
		_ = h.do(ctx, func(rpc *golibvirt.Libvirt) error { return rpc.StoragePoolUndefine(ref) })
	}
	return ref, err
}

// startPool starts a pool unless it is already active.
func (h *host) startPool(ctx context.Context, ref golibvirt.StoragePool, flags golibvirt.StoragePoolCreateFlags) error {
	err := h.do(ctx, func(rpc *golibvirt.Libvirt) error { return rpc.StoragePoolCreate(ref, flags) })
	if hasErrorCode(err, golibvirt.ErrOperationInvalid) {
		return nil // another client has just started it
	}
	return err
}

// These are the interval and the time limit for retrying a call that libvirt refuses because a pool or volume is busy.
const (
	busyRetryInterval = 50 * time.Millisecond
	busyTimeout       = 20 * time.Second
)

// refreshPool rescans a pool's directory. libvirt knows only the files of its last scan, while other hosts write to
// shared pools and guests' disks grow.
func (h *host) refreshPool(ctx context.Context, ref golibvirt.StoragePool) error {
	deadline := time.Now().Add(busyTimeout)
	for {
		err := h.do(ctx, func(rpc *golibvirt.Libvirt) error { return rpc.StoragePoolRefresh(ref, 0) })
		if !hasErrorText(err, "asynchronous jobs running") {
			return err
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("%w: volumes are being made in it without end: %w", hypervisor.ErrState, err)
		}
		timer := time.NewTimer(busyRetryInterval)
		select {
		case <-timer.C:
		case <-ctx.Done():
			timer.Stop()
			return &rpcconn.NotSentError{Err: ctx.Err()}
		}
	}
}
