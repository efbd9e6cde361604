package libvirt

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strings"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/rpcconn"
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

// peekVolume reads a volume that an earlier scan has found. libvirt opens the file for that, so its existence, times
// and length are current. Its format and backing file are those of the scan, and its virtual size depends on the
// format. ENOENT means that the file is gone. Other refusals prove nothing.
func (h *host) peekVolume(
	ctx context.Context, pool hypervisor.Pool, name string,
) (ref golibvirt.StorageVol, text string, err error) {
	if err := checkVolumeName(name); err != nil {
		return ref, "", err
	}
	in, err := h.lookupPool(ctx, pool)
	if err != nil {
		return ref, "", mapPoolError(err)
	}
	ref = volumeRef(in, name)
	if text, err = h.readVolumeXML(ctx, ref); err != nil || isInFolder(text, pool.Path) {
		return ref, text, err
	}
	h.forgetPool(pool)
	if ref, err = h.lookupVolume(ctx, pool, name); err != nil {
		return ref, "", err
	}
	text, err = h.readVolumeXML(ctx, ref)
	return ref, text, err
}

// isInFolder reports whether the XML of a volume describes a file in dir. Calls name a volume's pool only by its name,
// which may have been given to another folder since the pool was looked up.
func isInFolder(text, dir string) bool {
	v, err := storagexml.DecodeVolume(text)
	return err == nil && path.Dir(v.Path) == path.Clean(dir)
}

// volumeRef names a volume without a call. libvirt finds volumes by pool and name, and needs no key.
func volumeRef(pool golibvirt.StoragePool, name string) golibvirt.StorageVol {
	return golibvirt.StorageVol{Pool: pool.Name, Name: name, Key: name}
}

// findFile looks up a volume for a call that ignores its format. It rescans the pool only if it has to.
func (h *host) findFile(ctx context.Context, pool hypervisor.Pool, name string) (golibvirt.StorageVol, error) {
	if isLogical(pool) {
		return h.lookupVolume(ctx, pool, name)
	}
	ref, _, err := h.peekVolume(ctx, pool, name)
	if reply.Is(err) {
		return h.lookupVolume(ctx, pool, name)
	}
	return ref, err
}

// lookupVolume rescans the pool and looks up a volume in it.
func (h *host) lookupVolume(ctx context.Context, pool hypervisor.Pool, name string) (golibvirt.StorageVol, error) {
	if isLogical(pool) {
		ref, _, err := h.useLogical(ctx, pool, name)
		return ref, err
	}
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
	return query(h.forPool(ctx, pool.Name), h, func(rpc *golibvirt.Libvirt) (golibvirt.StorageVol, error) {
		return rpc.StorageVolLookupByName(pool, name)
	})
}

func (h *host) describeVolume(ctx context.Context, ref golibvirt.StorageVol) (hypervisor.Volume, error) {
	text, err := h.readVolumeXML(ctx, ref)
	if err != nil {
		return hypervisor.Volume{}, err
	}
	return storagexml.DecodeVolume(text)
}

func (h *host) readVolumeXML(ctx context.Context, ref golibvirt.StorageVol) (string, error) {
	ctx = h.forPool(hypervisor.ForMeasuring(ctx), ref.Pool) // It waits for any scan of the pool.
	return query(ctx, h, func(rpc *golibvirt.Libvirt) (string, error) { return rpc.StorageVolGetXMLDesc(ref, 0) })
}

// GetVolume implements hypervisor.Storage.
func (h *host) GetVolume(ctx context.Context, pool hypervisor.Pool, name string) (volume hypervisor.Volume, err error) {
	if isLogical(pool) {
		return h.getLogical(ctx, pool, name)
	}
	if isCeph(pool) {
		return h.getCephVolume(ctx, pool, name)
	}
	defer h.holdSubfolder(pool)()
	text, err := h.readScannedVolume(ctx, pool, name)
	if err == nil {
		volume, err = storagexml.DecodeVolume(text)
	}
	return volume, h.failRead("read volume "+path.Join(pool.Path, name), err)
}

// maxScannedFiles bounds host.scanned. The files that are read again and again are few: images and their markers.
const maxScannedFiles = 1024

// readScannedVolume returns the XML of a volume. It rescans the pool, unless the file is unchanged since a scan.
func (h *host) readScannedVolume(ctx context.Context, pool hypervisor.Pool, name string) (string, error) {
	file := path.Join(pool.Path, name)
	_, text, err := h.peekVolume(ctx, pool, name)
	if err != nil && !reply.Is(err) {
		return "", err
	}
	before, _ := storagexml.DecodeFileInfo(text)
	h.poolMu.Lock()
	scanned, known := h.scanned[file]
	h.poolMu.Unlock()
	if err == nil && (known && scanned == before || hypervisor.MaxAge(ctx) > 0) {
		return text, nil
	}
	in, err := h.rescanPool(ctx, pool)
	if err != nil {
		return "", err
	}
	if text, err = h.readVolumeXML(ctx, volumeRef(in, name)); err != nil {
		return "", mapPoolError(err)
	}
	// Where times are whole seconds, a file may change without showing it.
	if after, _ := storagexml.DecodeFileInfo(text); after == before && after.Changed%int64(time.Second) != 0 {
		h.poolMu.Lock()
		defer h.poolMu.Unlock()
		if h.scanned == nil || len(h.scanned) >= maxScannedFiles {
			h.scanned = map[string]hypervisor.FileInfo{}
		}
		h.scanned[file] = after
	}
	return text, nil
}

// poolToCreateIn returns the pool for a new volume. libvirt looks whether the file exists, but an NFS client may answer
// that from its cache, and qemu-img would then overwrite the file. A scan renews the cache.
func (h *host) poolToCreateIn(ctx context.Context, pool hypervisor.Pool) (golibvirt.StoragePool, error) {
	if isSubfolder(pool) {
		return h.subfolderToCreateIn(ctx, pool)
	}
	return h.rescanPool(ctx, pool)
}

// CreateVolume implements hypervisor.Storage.
func (h *host) CreateVolume(
	ctx context.Context, pool hypervisor.Pool, spec hypervisor.VolumeSpec,
) (hypervisor.Volume, error) {
	if isLogical(pool) {
		return h.createLogical(ctx, pool, spec)
	}
	action := "create volume " + path.Join(pool.Path, spec.Name)
	if isCeph(pool) {
		return h.createCephVolume(ctx, action, pool, spec)
	}
	if err := checkVolumeName(spec.Name); err != nil {
		return hypervisor.Volume{}, h.failChange(action, err)
	}
	if err := storagexml.CheckVolume(spec); err != nil {
		return hypervisor.Volume{}, h.failAs(action, hypervisor.ErrRefused, "%v", err)
	}
	defer h.holdSubfolder(pool)()
	// A unique name needs no scan, and the creation itself shows whether the pool has been stopped or replaced.
	if ref, known := h.knownPool(path.Clean(pool.Path)); known && spec.Unique && !isSubfolder(pool) {
		volume, err := h.createFile(ctx, action, ref, pool, spec)
		if !errors.Is(err, hypervisor.ErrNotFound) && !errors.Is(err, hypervisor.ErrState) {
			return volume, err
		}
		h.forgetPool(pool)
	}
	ref, err := h.poolToCreateIn(ctx, pool)
	if err != nil {
		return hypervisor.Volume{}, h.failRead(action, err)
	}
	return h.createFile(ctx, action, ref, pool, spec)
}

// createFile creates a volume in ref, the libvirt pool that is taken to have the path of pool.
func (h *host) createFile(
	ctx context.Context, action string, ref golibvirt.StoragePool, pool hypervisor.Pool, spec hypervisor.VolumeSpec,
) (hypervisor.Volume, error) {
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
	if spec.Unique && path.Dir(created.Key) != path.Clean(pool.Path) { // A file's key is its path.
		h.forgetPool(pool)
		return hypervisor.Volume{}, h.failAs(action, hypervisor.ErrRefused,
			"libvirt's pool %s was given another path: remove the empty file %s, and try again", ref.Name, created.Key)
	}
	if exact > spec.Bytes {
		if err := h.resizeVolumeRef(ctx, created, path.Join(pool.Path, spec.Name), exact); err != nil {
			return hypervisor.Volume{}, h.failChange(action, err)
		}
	}
	volume := hypervisor.Volume{Name: spec.Name, Path: path.Join(pool.Path, spec.Name)}
	if !spec.NameOnly {
		volume, err = h.describeVolume(ctx, created)
	}
	if hypervisor.IsPoolSilent(err) { // A refusal would say that there is no volume.
		return volume, h.failAs(action, hypervisor.ErrUnknown, "%v", err)
	}
	if permissions != nil {
		volume.Exposed = h.exposes(ctx, ref, pool, permissions)
	}
	return volume, h.failChange(action, err)
}

func (h *host) createVolumeXML(
	ctx context.Context, ref golibvirt.StoragePool, text string,
) (golibvirt.StorageVol, error) {
	scans := h.scansOf(ref)
	if err := scans.turn.Acquire(ctx, 1); err != nil {
		return golibvirt.StorageVol{}, &rpcconn.NotSentError{Err: err}
	}
	defer scans.turn.Release(1)
	return query(h.forChangeIn(ctx, ref.Name), h, func(rpc *golibvirt.Libvirt) (golibvirt.StorageVol, error) {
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
	case hypervisor.IsPoolSilent(err):
	case errors.Is(sentinelFor(err, changeCall), hypervisor.ErrRefused): // A failure of qemu-img has no errno.
		if _, fault := h.probePermissions(ctx, ref, pool.Path); errors.As(fault, new(*hypervisor.PoolError)) {
			return fault
		}
	}
	return mapWriteError(err)
}

// ResizeVolume implements hypervisor.Storage.
func (h *host) ResizeVolume(ctx context.Context, pool hypervisor.Pool, name string, bytes int64) error {
	if isLogical(pool) {
		return h.resizeLogical(ctx, pool, name, bytes)
	}
	action := "resize volume " + path.Join(pool.Path, name)
	if isCeph(pool) {
		return h.resizeCephVolume(ctx, action, pool, name, bytes)
	}
	ref, err := h.lookupVolume(ctx, pool, name)
	if err != nil {
		return h.failRead(action, err)
	}
	return h.failChange(action, h.resizeVolumeRef(ctx, ref, path.Join(pool.Path, name), bytes))
}

// DeleteVolume implements hypervisor.Storage.
func (h *host) DeleteVolume(ctx context.Context, pool hypervisor.Pool, name string) error {
	if isLogical(pool) {
		return h.deleteLogical(ctx, pool, name)
	}
	if isVariablesFolder(pool.Path) {
		return h.deleteVariables(ctx, path.Join(pool.Path, name))
	}
	action := "delete volume " + path.Join(pool.Path, name)
	if isCeph(pool) {
		return h.changeCeph(ctx, action, pool, func(v cephView) error { return v.deleteCephVolume(ctx, name) })
	}
	defer h.holdSubfolder(pool)()
	ref, err := h.findFile(ctx, pool, name)
	if err != nil {
		return h.failRead(action, err)
	}
	// A file system may take minutes to free the extents of a large file.
	return h.failChange(action, h.deleteVolumeRef(hypervisor.ForMeasuring(ctx), ref))
}

func (h *host) deleteVolumeRef(ctx context.Context, ref golibvirt.StorageVol) error {
	ctx = needing(ctx, storageNeed{dir: h.hangs.folderOf(ref.Pool), changes: true, deletes: true})
	return mapWriteError(h.do(ctx, func(rpc *golibvirt.Libvirt) error { return rpc.StorageVolDelete(ref, 0) }))
}
