package libvirt

import (
	"context"
	"path"
	"slices"
	"sync"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/storagexml"
)

const (
	// Starting a pool opens all its files. So the pools of the last few subfolders stay for a while after a call.
	maxIdleSubfolders = 4
	subfolderLinger   = 30 * time.Second
	// subfolderSweep is the least time between two searches for the pools that a dead controller has left.
	subfolderSweep = 24 * time.Hour
	// subfolderFarewell is how long Close waits for the end of the pools.
	subfolderFarewell = 3 * time.Second
)

// subfolders holds the transient pools through which a host reaches subfolders; see hypervisor.IsSubfolder.
type subfolders struct {
	mu      sync.Mutex
	byPath  map[string]*subfolder
	idle    []string // the paths without users, the longest unused first
	linger  *time.Timer
	sweptAt time.Time
}

type subfolder struct {
	users int
	pools []golibvirt.StoragePool // There are several after a failed scan, or if two calls have opened it at once.
}

func isSubfolder(pool hypervisor.Pool) bool { return hypervisor.IsSubfolder(path.Base(pool.Path)) }

// holdSubfolder keeps the transient pool of a subfolder until release is called, because a call whose pool has gone
// would report its file as missing. It does nothing for any other pool.
func (h *host) holdSubfolder(pool hypervisor.Pool) (release func()) {
	if !isSubfolder(pool) {
		return func() {}
	}
	s, dir := &h.subfolders, path.Clean(pool.Path)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byPath == nil {
		s.byPath = map[string]*subfolder{}
		s.linger = time.AfterFunc(subfolderLinger, func() { h.closeIdleSubfolders(0) })
	}
	if s.byPath[dir] == nil {
		s.byPath[dir] = &subfolder{}
	}
	held := s.byPath[dir]
	held.users++
	s.idle = slices.DeleteFunc(s.idle, func(other string) bool { return other == dir })
	return func() {
		s.mu.Lock()
		held.users--
		if held.users == 0 {
			s.idle = append(s.idle, dir)
			s.linger.Reset(subfolderLinger)
		}
		s.mu.Unlock()
		h.closeIdleSubfolders(maxIdleSubfolders)
	}
}

// closeIdleSubfolders destroys the pools of the subfolders without users, apart from the latest few.
func (h *host) closeIdleSubfolders(keep int) {
	s := &h.subfolders
	var pools []golibvirt.StoragePool
	s.mu.Lock()
	for ; len(s.idle) > keep; s.idle = s.idle[1:] {
		dir := s.idle[0]
		pools = append(pools, s.byPath[dir].pools...)
		delete(s.byPath, dir)
		h.forgetPool(hypervisor.Pool{Path: dir})
	}
	s.mu.Unlock()
	for _, ref := range pools {
		h.destroyTransientPool(h.background, ref)
	}
}

// leaveSubfolders is closeIdleSubfolders for Close, which a pool that hangs must not hold up.
func (h *host) leaveSubfolders() {
	done := make(chan struct{})
	go func() {
		defer close(done)
		h.closeIdleSubfolders(0)
	}()
	select {
	case <-done:
	case <-time.After(subfolderFarewell):
	}
}

// openSubfolder starts a transient pool on a subfolder. It starts the parent's pool first, which may mount the storage.
func (h *host) openSubfolder(ctx context.Context, pool hypervisor.Pool) (golibvirt.StoragePool, error) {
	defer h.holdSubfolder(pool)()
	dir := path.Clean(pool.Path)
	if _, err := h.findParentPool(ctx, pool); err != nil && !isNotFound(err) {
		return golibvirt.StoragePool{}, err
	}
	h.sweepSubfolders(ctx, dir)
	ref, err := h.createTransientPool(ctx, dir)
	if err != nil {
		return ref, err
	}
	h.subfolders.mu.Lock()
	defer h.subfolders.mu.Unlock()
	held := h.subfolders.byPath[dir]
	held.pools = append(held.pools, ref)
	h.rememberPool(dir, ref)
	return ref, nil
}

// findParentPool returns the active pool that contains a subfolder, without a scan if that pool was active already.
func (h *host) findParentPool(ctx context.Context, pool hypervisor.Pool) (golibvirt.StoragePool, error) {
	if err := h.lockPools(ctx); err != nil {
		return golibvirt.StoragePool{}, err
	}
	defer func() { <-h.poolLock }()
	parent, _ := pool.Parent()
	return h.findPool(ctx, parent.Path)
}

// sweepSubfolders destroys the abandoned pools of subfolders. What it misses is left to the next time. Its search
// would lock the list of pools behind storage that hangs, so the storage of the subfolder opened must answer first.
func (h *host) sweepSubfolders(ctx context.Context, opened string) {
	s := &h.subfolders
	s.mu.Lock()
	isDue := time.Since(s.sweptAt) > subfolderSweep
	if isDue {
		s.sweptAt = time.Now()
	}
	s.mu.Unlock()
	if !isDue || h.checkPoolAnswers(ctx, opened) != nil {
		return
	}
	all, _ := query(forSearch(ctx), h, func(rpc *golibvirt.Libvirt) ([]golibvirt.StoragePool, error) {
		all, _, err := rpc.ConnectListAllStoragePools(1, golibvirt.ConnectListStoragePoolsTransient)
		return all, err
	})
	for _, ref := range all {
		if !storagexml.IsAbandoned(ref.Name, time.Now()) {
			continue
		}
		doc, err := h.readPoolXML(ctx, ref)
		dir := path.Clean(doc.Path)
		s.mu.Lock()
		isOurs := s.byPath[dir] != nil && slices.Contains(s.byPath[dir].pools, ref)
		s.mu.Unlock()
		if err == nil && !isOurs && hypervisor.IsSubfolder(path.Base(dir)) {
			h.destroyTransientPool(ctx, ref)
		}
	}
}

// ensureSubfolder is EnsurePool for a subfolder. It scans the parent only while the subfolder is missing.
func (h *host) ensureSubfolder(ctx context.Context, pool, parent hypervisor.Pool) (hypervisor.PoolInfo, error) {
	defer h.holdSubfolder(pool)()
	if _, err := h.openPool(ctx, parent); err != nil {
		return hypervisor.PoolInfo{}, h.failChange("pool "+parent.Path, err)
	}
	var info hypervisor.PoolInfo
	ref, err := h.rescanPool(ctx, pool)
	if isNotFound(err) {
		return h.EnsurePool(ctx, parent)
	}
	if err == nil {
		info, err = h.readPoolSize(ctx, ref)
	}
	return info, h.failRead("pool "+pool.Path, err)
}

// inSubfolder is inFolder for a subfolder, whose pool then serves the next calls too.
func (h *host) inSubfolder(ctx context.Context, dir string, fn func(golibvirt.StoragePool) error) error {
	pool := hypervisor.Pool{Path: dir}
	defer h.holdSubfolder(pool)()
	ref, err := h.rescanPool(ctx, pool)
	if err != nil {
		return err
	}
	return fn(ref)
}

// subfolderToCreateIn is poolToCreateIn for a subfolder, which it makes if necessary.
func (h *host) subfolderToCreateIn(ctx context.Context, pool hypervisor.Pool) (golibvirt.StoragePool, error) {
	ref, err := h.rescanPool(ctx, pool)
	if !isNotFound(err) {
		return ref, err
	}
	makeErr := h.makeSubfolder(ctx, pool)
	if ref, err = h.rescanPool(ctx, pool); isNotFound(err) && makeErr != nil { // Another call may have been faster.
		return ref, mapWriteError(makeErr)
	}
	return ref, err
}

// makeSubfolder creates a subfolder as a volume of its parent. Building a pool would create a missing parent too.
func (h *host) makeSubfolder(ctx context.Context, pool hypervisor.Pool) error {
	parent, _ := pool.Parent()
	ref, err := h.findParentPool(ctx, pool)
	if err != nil {
		return err
	}
	files, err := h.filePermissions(ctx, ref, parent.Path)
	if err != nil {
		return err
	}
	doc, err := h.readPoolXML(ctx, ref)
	if err != nil {
		return err
	}
	text := storagexml.EncodeFolder(path.Base(pool.Path), doc.SubfolderPermissions(files))
	_, err = h.createVolumeXML(ctx, ref, text)
	if reply.HasCode(err, golibvirt.ErrStorageVolExist) { // libvirt still lists one that another host has removed.
		if err = h.refreshPool(ctx, ref); err == nil {
			_, err = h.createVolumeXML(ctx, ref, text)
		}
	}
	return err
}

// exposes reports whether every user of the host can open a file of a pool that has these permissions.
func (h *host) exposes(
	ctx context.Context, ref golibvirt.StoragePool, pool hypervisor.Pool, file *storagexml.Permissions,
) bool {
	doc, err := h.readPoolXML(ctx, ref)
	if err != nil || !doc.Exposes(file) {
		return false
	}
	parent, ok := pool.Parent()
	if !ok {
		return true
	}
	ref, err = h.findParentPool(ctx, pool)
	return err == nil && h.exposes(ctx, ref, parent, file)
}
