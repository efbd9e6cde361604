package libvirt

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"
	"github.com/google/uuid"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/storagexml"
)

// accessLifetime is how long a finding about a pool's access is trusted, unless a write fails earlier.
const accessLifetime = 10 * time.Minute

// poolAccess caches the write checks of a pool.
type poolAccess struct {
	writableAt  time.Time               // when its mount was last seen not to be read-only
	probedAt    time.Time               // when permissions was determined
	permissions *storagexml.Permissions // for new files; nil unless root is squashed
}

func (h *host) knownAccess(dir string) poolAccess {
	h.poolMu.Lock()
	defer h.poolMu.Unlock()
	return h.access[path.Clean(dir)]
}

func (h *host) rememberAccess(dir string, access poolAccess) {
	h.poolMu.Lock()
	defer h.poolMu.Unlock()
	h.access[path.Clean(dir)] = access
}

// isReadOnly reports whether dir is known to be mounted read-only, without touching its storage. libvirt shows no mount
// options, but Linux refuses to remove a directory from such a mount before it looks whether the directory exists. So a
// pool is briefly defined for a directory that doesn't, and deleted. The next call removes one that a crash has left.
func (h *host) isReadOnly(ctx context.Context, dir string) bool {
	if time.Since(h.knownAccess(dir).writableAt) < accessLifetime || h.lockPools(ctx) != nil {
		return false
	}
	defer func() { <-h.poolLock }()
	id := uuid.NewSHA1(poolNamespace, []byte("absent from "+dir))
	name := "np-absent-" + id.String()
	ctx = forNewPool(ctx, dir)
	err := h.do(ctx, func(rpc *golibvirt.Libvirt) error { // One function, so that the pool goes even if ctx ends.
		ref, err := rpc.StoragePoolDefineXML(storagexml.EncodePool(name, id, path.Join(dir, name)), 0)
		if err != nil {
			return nil // That concerns libvirt's own files, and says nothing about dir.
		}
		return errors.Join(rpc.StoragePoolDelete(ref, 0), rpc.StoragePoolUndefine(ref))
	})
	if reply.HasErrno(err, reply.ENOENT) {
		h.rememberAccess(dir, poolAccess{writableAt: time.Now()})
	}
	return reply.HasErrno(err, reply.EROFS)
}

// filePermissions returns the permissions for new files in a pool, or nil for libvirt's default.
func (h *host) filePermissions(
	ctx context.Context, ref golibvirt.StoragePool, dir string,
) (*storagexml.Permissions, error) {
	if err := h.lockPools(ctx); err != nil {
		return nil, err
	}
	defer func() { <-h.poolLock }()
	if known := h.knownAccess(dir); time.Since(known.probedAt) < accessLifetime {
		return known.permissions, nil
	}
	pool, err := h.readPoolXML(ctx, ref)
	if err != nil {
		return nil, err
	}
	if !pool.IsRootsAlone() { // Otherwise a squashed root could create no file, whatever its permissions.
		return h.probePermissions(ctx, ref, dir)
	}
	h.rememberAccess(dir, poolAccess{writableAt: h.knownAccess(dir).writableAt, probedAt: time.Now()})
	return nil, nil
}

// probePermissions is filePermissions by trial. libvirt insists that a raw file belongs to root, and removes it if not.
func (h *host) probePermissions(
	ctx context.Context, ref golibvirt.StoragePool, dir string,
) (permissions *storagexml.Permissions, err error) {
	h.rememberAccess(dir, poolAccess{})
	spec := hypervisor.VolumeSpec{Name: storagexml.TemporaryName(time.Now()), Format: "raw"}
	inPool := h.forPool(ctx, ref.Name)
	err = h.do(inPool, func(rpc *golibvirt.Libvirt) error { // One function, so that the file goes even if ctx ends.
		file, err := rpc.StorageVolCreateXML(ref, storagexml.EncodeVolume(spec, nil), 0)
		if err != nil {
			return err
		}
		return rpc.StorageVolDelete(file, 0)
	})
	if reply.HasErrno(err, reply.EPERM, reply.EACCES) {
		permissions, err = h.findSquashedPermissions(ctx, ref, err)
	}
	if err == nil {
		h.rememberAccess(dir, poolAccess{time.Now(), time.Now(), permissions})
	}
	return permissions, mapWriteError(err)
}

// findSquashedPermissions returns the permissions for a pool in which root was refused a file of its own: with EACCES
// if it may create none, and with EPERM if the file went to another user.
func (h *host) findSquashedPermissions(
	ctx context.Context, ref golibvirt.StoragePool, refusal error,
) (*storagexml.Permissions, error) {
	info, err := h.HostInfo(ctx)
	if err != nil {
		return nil, err
	}
	pool, err := h.readPoolXML(ctx, ref)
	if err != nil {
		return nil, err
	}
	var anonymous *storagexml.Permissions
	if reply.HasErrno(refusal, reply.EPERM) {
		// libvirt leaves the owner of a qcow2 file as it is.
		err = h.withTestFile(ctx, ref, nil, func(file golibvirt.StorageVol) error {
			text, err := h.readVolumeXML(ctx, file)
			anonymous = storagexml.DecodeVolumePermissions(text)
			return err
		})
		if err != nil && !errors.Is(sentinelFor(err, readCall), hypervisor.ErrRefused) {
			return nil, err
		}
	}
	if permissions := storagexml.SquashedPermissions(pool, anonymous, info.System.QEMUUser); permissions != nil {
		return permissions, nil
	}
	return nil, refusal
}

// testFileBytes is the virtual size of a test file.
const testFileBytes = 1 << 20

// withTestFile calls fn with a temporary qcow2 file. Afterwards it removes that, and any that a crash has left.
func (h *host) withTestFile(
	ctx context.Context, ref golibvirt.StoragePool, permissions *storagexml.Permissions,
	fn func(golibvirt.StorageVol) error,
) error {
	spec := hypervisor.VolumeSpec{Name: storagexml.TemporaryName(time.Now()), Format: "qcow2", Bytes: testFileBytes}
	file, err := h.createVolumeXML(ctx, ref, storagexml.EncodeVolume(spec, permissions))
	if err == nil {
		err = fn(file)
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), h.opts.stretch(cleanupTimeout))
	defer cancel()
	_ = h.refreshPool(ctx, ref) // A failed qemu-img leaves a file that libvirt doesn't know.
	files, listErr := h.listVolumeRefs(ctx, ref)
	if errors.Is(listErr, hypervisor.ErrTooManyFiles) {
		files, listErr = []golibvirt.StorageVol{volumeRef(ref, spec.Name)}, nil
	}
	for _, file := range files {
		if file.Name == spec.Name {
			err = cmp.Or(err, h.deleteVolumeRef(ctx, file))
		} else if storagexml.IsAbandoned(file.Name, time.Now()) {
			_ = h.deleteVolumeRef(ctx, file) // Another host may be faster.
		}
	}
	return cmp.Or(err, listErr)
}

// CheckPool implements hypervisor.PoolChecker.
func (h *host) CheckPool(ctx context.Context, pool hypervisor.Pool) (access hypervisor.PoolAccess, err error) {
	if isLogical(pool) {
		return access, h.failAs("test pool "+pool.Path, hypervisor.ErrUnsupported, "that would change the volume group")
	}
	if isCeph(pool) {
		access, err = readCeph(ctx, h, pool, cephView.check)
		return access, h.failRead("test pool "+pool.Path, err)
	}
	check := func(ref golibvirt.StoragePool) error {
		permissions, err := h.probePermissions(ctx, ref, pool.Path)
		if err != nil {
			return err
		}
		doc, err := h.readPoolXML(ctx, ref)
		if err != nil {
			return err
		}
		access = hypervisor.PoolAccess{Squashed: permissions != nil, Exposed: doc.Exposes(permissions)}
		return h.withTestFile(ctx, ref, permissions, func(file golibvirt.StorageVol) error {
			return h.writeTestFile(ctx, file, path.Join(pool.Path, file.Name))
		})
	}
	ref, err := h.findActivePool(ctx, path.Clean(pool.Path))
	if isNotFound(err) {
		inactive, findErr := h.findInactivePool(ctx, path.Clean(pool.Path))
		if findErr != nil || inactive != nil && inactive.mountsStorage() { // The folder is a bare mount point.
			return access, h.failRead("test pool "+pool.Path, cmp.Or(findErr, err))
		}
		err = h.withTransientPool(ctx, pool.Path, check)
	} else if err == nil {
		err = check(ref)
	}
	return access, h.failRead("test pool "+pool.Path, err)
}

// writeTestFile has first libvirt and then a paused QEMU write to a file, by growing it.
func (h *host) writeTestFile(ctx context.Context, file golibvirt.StorageVol, at string) error {
	fault := hypervisor.PoolUnwritable
	err := h.do(ctx, func(rpc *golibvirt.Libvirt) error { return rpc.StorageVolResize(file, 2*testFileBytes, 0) })
	if err == nil {
		fault = hypervisor.PoolClosedToQEMU
		disk := []domainxml.CopierSource{{Path: at, Format: "qcow2"}}
		err = h.withCopier(ctx, uuid.New(), disk, func(dom golibvirt.Domain) error {
			return h.do(ctx, func(rpc *golibvirt.Libvirt) error {
				return rpc.DomainBlockResize(dom, domainxml.CopierDisk(0), 3*testFileBytes,
					golibvirt.DomainBlockResizeBytes)
			})
		})
	}
	if err != nil && errors.Is(sentinelFor(err, readCall), hypervisor.ErrRefused) {
		return &hypervisor.PoolError{Fault: fault, Err: err}
	}
	return err
}

// mapPoolError explains the error of opening or scanning a pool. A missing directory or file is ErrNotFound.
func mapPoolError(err error) error {
	switch {
	case errors.Is(err, hypervisor.ErrNotFound), errors.Is(err, hypervisor.ErrRefused): // already explained
		return err
	case reply.HasErrno(err, reply.ENOENT):
		return fmt.Errorf("%w: %w", hypervisor.ErrNotFound, err)
	case reply.HasErrno(err, reply.EACCES, reply.EPERM):
		return &hypervisor.PoolError{Fault: hypervisor.PoolUnreadable, Err: err}
	case reply.HasErrno(err, reply.ENOTDIR):
		return &hypervisor.PoolError{Fault: hypervisor.PoolNotFolder, Err: err}
	}
	return mapWriteError(err)
}

// mapWriteError explains the error of changing a file.
func mapWriteError(err error) error {
	switch {
	case errors.Is(err, hypervisor.ErrRefused): // already explained
	case reply.HasErrno(err, reply.EROFS):
		return &hypervisor.PoolError{Fault: hypervisor.PoolReadOnly, Err: err}
	case reply.HasErrno(err, reply.EACCES, reply.EPERM):
		return &hypervisor.PoolError{Fault: hypervisor.PoolUnwritable, Err: err}
	case reply.HasErrno(err, reply.EIO, reply.ESTALE, reply.ENOTCONN, reply.ETIMEDOUT, reply.EHOSTDOWN):
		return &hypervisor.PoolError{Fault: hypervisor.PoolBroken, Err: err}
	}
	return err
}
