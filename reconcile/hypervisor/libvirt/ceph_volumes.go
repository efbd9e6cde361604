package libvirt

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"path"
	"slices"
	"strings"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/rpcconn"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/storagexml"
)

// fewImages is the number of images up to which a scan takes less time than starting a QEMU.
const fewImages = 24

// privateBase, followed by a volume's name, names a copy of which only that volume is a clone. It goes with the volume.
const privateBase = "np-base-of-"

func wholeSectors(bytes int64) int64 { return (max(bytes, 1) + 511) / 512 * 512 }

func checkImageName(name string) error {
	if strings.Contains(name, "@") {
		return fmt.Errorf("%w: %q names an RBD snapshot, not a volume", hypervisor.ErrRefused, name)
	}
	return checkVolumeName(name)
}

// read opens an image that is in libvirt's list. A refusal proves nothing.
func (v cephView) read(ctx context.Context, name string) (hypervisor.Volume, error) {
	return askCeph(ctx, v.cephPool, cephRead, func(rpc *golibvirt.Libvirt) (hypervisor.Volume, error) {
		_, bytes, allocated, err := rpc.StorageVolGetInfo(volumeRef(v.ref, name))
		return v.volume(name, int64(bytes), int64(allocated)), err
	})
}

func (v cephView) volume(name string, bytes, allocated int64) hypervisor.Volume {
	return hypervisor.Volume{
		Name: name, Path: path.Join(v.path, name), Format: "raw", Bytes: bytes, FileBytes: bytes,
		Allocated: min(allocated, bytes),
	}
}

// find returns a volume as Ceph has it now, or ErrNotFound. Afterwards libvirt's list is right about that name.
func (v cephView) find(ctx context.Context, name string) (none hypervisor.Volume, err error) {
	if err := checkImageName(name); err != nil {
		return none, err
	}
	volume, err := v.read(ctx, name)
	if !reply.Is(err) {
		return volume, err
	}
	if reply.HasCode(err, golibvirt.ErrNoStorageVol) {
		count, _ := askCeph(ctx, v.cephPool, cephLookup, func(rpc *golibvirt.Libvirt) (int32, error) {
			return rpc.StoragePoolNumOfVolumes(v.ref)
		})
		if count > fewImages && v.isAbsent(ctx, name) {
			return none, err
		}
	}
	for tries := 1; ; tries++ {
		took, err := v.scan(ctx)
		if err != nil {
			return none, err
		}
		switch volume, err = v.read(ctx, name); {
		case !reply.Is(err):
			return volume, err
		case !reply.HasCode(err, golibvirt.ErrNoStorageVol): // Another host may have deleted it just now.
			if tries == 2 {
				return none, cephFault(hypervisor.PoolBroken, err)
			}
		default:
			return none, cmp.Or(v.confirmAbsent(ctx, name, took), err)
		}
	}
}

// isAbsent reports whether Ceph tells a QEMU that an image doesn't exist. libvirt can't ask about an unlisted name.
func (v cephView) isAbsent(ctx context.Context, name string) bool {
	if v.isStalled() {
		return false
	}
	disk := []domainxml.CopierSource{{Path: path.Join(v.path, name), ReadOnly: true}}
	err := v.h.withCopier(ctx, v.h.helperID(), disk, func(golibvirt.Domain) error { return nil })
	return reply.IsAboutMissingImage(err)
}

// listNames returns libvirt's list in order, without the private bases of the volumes in it.
func (v cephView) listNames(ctx context.Context) ([]string, error) {
	names, err := askCeph(ctx, v.cephPool, cephLookup, func(rpc *golibvirt.Libvirt) ([]string, error) {
		if count, err := rpc.StoragePoolNumOfVolumes(v.ref); err != nil || count > hypervisor.MaxListedFiles {
			return nil, cmp.Or(err, hypervisor.ErrTooManyFiles)
		}
		return rpc.StoragePoolListVolumes(v.ref, hypervisor.MaxListedFiles)
	})
	slices.Sort(names)
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		clone, isBase := strings.CutPrefix(name, privateBase)
		return isBase && slices.Contains(names, clone)
	}), v.explainStart(err)
}

func (v cephView) list(ctx context.Context, selected hypervisor.Selection) ([]hypervisor.Volume, error) {
	names, err := v.listNames(ctx)
	if err != nil {
		return nil, err
	}
	return v.describe(ctx, names, selected)
}

// describe opens the selected images one by one, as libvirt would in any case.
func (v cephView) describe(
	ctx context.Context, names []string, selected hypervisor.Selection,
) (volumes []hypervisor.Volume, err error) {
	for _, name := range names {
		volume := hypervisor.Volume{Name: name, Path: path.Join(v.path, name)}
		if selected(name) {
			if volume, err = v.find(ctx, name); isNotFound(err) {
				continue
			} else if err != nil {
				return nil, err
			}
		}
		volumes = append(volumes, volume)
	}
	return volumes, nil
}

func (h *host) selectCephVolumes(
	ctx context.Context, pool hypervisor.Pool, selected hypervisor.Selection,
) ([]hypervisor.Volume, error) {
	volumes, err := readCeph(ctx, h, pool, func(v cephView, ctx context.Context) ([]hypervisor.Volume, error) {
		if v.isTemporary() {
			return v.list(ctx, selected)
		}
		names, err := v.scanNames(ctx)
		if err != nil {
			return nil, err
		}
		return v.describe(ctx, names, selected)
	})
	return volumes, h.failRead("list volumes of "+pool.Path, err)
}

func (h *host) getCephVolume(ctx context.Context, pool hypervisor.Pool, name string) (hypervisor.Volume, error) {
	volume, err := readCeph(ctx, h, pool, func(v cephView, ctx context.Context) (hypervisor.Volume, error) {
		return v.find(ctx, name)
	})
	return volume, h.failRead("read volume "+path.Join(pool.Path, name), err)
}

// confirm is ConfirmPool. Without a name it only looks for a fault that shows without a scan.
func (p *cephPool) confirm(ctx context.Context, name string) (bool, error) {
	v, _, err := p.findWanted(ctx)
	if errors.Is(err, errOtherLogin) || err == nil && !v.active {
		err = p.h.checkRBDDriver(ctx)
		return name == "" && err == nil, err
	}
	if err == nil && name == "" {
		err = v.askForSign(ctx)
	} else if err == nil {
		_, err = v.read(ctx, name)
	}
	if reply.Is(err) || errors.Is(err, errNoSign) {
		return name == "", nil
	}
	return err == nil, err
}

func (h *host) checkRBDDriver(ctx context.Context) error {
	text, err := query(ctx, h, func(rpc *golibvirt.Libvirt) (string, error) {
		return rpc.ConnectGetStoragePoolCapabilities(0)
	})
	if strings.Contains(text, "<pool type='rbd' supported='no'") {
		return cephFault(hypervisor.PoolCephNoDriver, "libvirt has not loaded it")
	}
	return err
}

// statCephVolumes is StatFiles for those paths that are in Ceph, where a volume has no second name. It omits the pools
// for which there is no login, as StatFiles omits devices.
func (h *host) statCephVolumes(ctx context.Context, paths []string) (map[string]hypervisor.FileInfo, error) {
	found := map[string]hypervisor.FileInfo{}
	for _, file := range paths {
		if !isInCeph(file) || strings.Contains(file, "@") {
			continue
		}
		volume, err := h.volumeAt(ctx, file)
		fault, isFault := errors.AsType[*hypervisor.PoolError](err)
		if isNotFound(err) || isFault && fault.Fault == hypervisor.PoolCephNoLogin {
			continue
		}
		if err != nil {
			return nil, err
		}
		id := fnv.New64a()
		id.Write([]byte(file))
		found[file] = hypervisor.FileInfo{Bytes: volume.Bytes, Changed: int64(id.Sum64()>>1) | 1}
	}
	return found, nil
}

// changeCeph calls fn with a view of a pool that has the wanted login in force.
func (h *host) changeCeph(ctx context.Context, action string, pool hypervisor.Pool, fn func(cephView) error) error {
	v, err := h.cephPool(pool.Path).open(ctx)
	if err != nil {
		return h.failRead(action, err)
	}
	if err = fn(v); reply.HasCode(err, golibvirt.ErrSystemError, golibvirt.ErrNoStoragePool, golibvirt.ErrNoSecret) {
		err = fmt.Errorf("%w: %v", hypervisor.ErrRefused, err)
	}
	return h.failChange(action, err)
}

func (h *host) createCephVolume(
	ctx context.Context, action string, pool hypervisor.Pool, spec hypervisor.VolumeSpec,
) (volume hypervisor.Volume, err error) {
	switch {
	case checkImageName(spec.Name) != nil:
		return volume, h.failChange(action, checkImageName(spec.Name))
	case spec.Format != "raw" || spec.Bytes < 0:
		return volume, h.failAs(action, hypervisor.ErrRefused, "%d bytes of %q: want a raw volume", spec.Bytes, spec.Format)
	case spec.BackingPath != "" && path.Dir(spec.BackingPath) != path.Clean(pool.Path):
		return volume, h.failAs(action, hypervisor.ErrRefused, "its parent %s is in another pool", spec.BackingPath)
	}
	spec.Bytes = wholeSectors(spec.Bytes)
	err = h.changeCeph(ctx, action, pool, func(v cephView) (err error) {
		if spec.BackingPath != "" {
			volume, err = v.createClone(ctx, spec)
			return err
		}
		if err = v.createEmpty(ctx, spec.Name, spec.Bytes); reply.Is(err) {
			if err = v.checkFree(ctx, spec.Name); err == nil { // libvirt may have remembered one that is gone.
				err = v.createEmpty(ctx, spec.Name, spec.Bytes)
			}
		}
		volume = v.volume(spec.Name, spec.Bytes, 0)
		return err
	})
	return volume, err
}

func imageXML(name string, bytes int64) string {
	return storagexml.EncodeVolume(hypervisor.VolumeSpec{Name: name, Format: "raw", Bytes: bytes}, nil)
}

// createEmpty needs no look beforehand, because Ceph refuses a name that is taken.
func (v cephView) createEmpty(ctx context.Context, name string, bytes int64) error {
	return v.do(ctx, cephChange, func(rpc *golibvirt.Libvirt) error {
		_, err := rpc.StorageVolCreateXML(v.ref, imageXML(name, bytes), 0)
		return err
	})
}

// checkFree returns ErrExists if Ceph has a volume.
func (v cephView) checkFree(ctx context.Context, name string) error {
	if _, err := v.find(ctx, name); !isNotFound(err) {
		return cmp.Or(err, hypervisor.ErrExists)
	}
	return nil
}

// createClone looks first whether the name is free: when a clone fails, libvirt deletes whatever image has its name,
// unless that is in its list (storageVolCreateXMLFrom).
func (v cephView) createClone(ctx context.Context, spec hypervisor.VolumeSpec) (none hypervisor.Volume, err error) {
	parent, cloned := path.Base(spec.BackingPath), false
	if spec.Unique && v.mayClone(ctx, parent) {
		if err = v.clone(ctx, parent, spec.Name); err != nil && !reply.Is(err) {
			return none, err
		}
		cloned = err == nil
	}
	if !cloned {
		if err := v.cloneOrCopy(ctx, parent, spec); err != nil {
			return none, err
		}
	}
	// libvirt has just read the clone's size, and refuses to shrink it.
	if err = v.resize(ctx, spec.Name, spec.Bytes); err == nil {
		return v.volume(spec.Name, spec.Bytes, 0), nil
	}
	volume, err := v.grow(ctx, spec.Name, spec.Bytes)
	if err != nil {
		err = fmt.Errorf("%w: the clone exists, but may be too small: %v", hypervisor.ErrUnknown, err)
	}
	return volume, err
}

// cloneOrCopy clones a private copy of the parent if that may change, or has changed since its first clone. A copy
// under the volume's own name could be taken for complete after a crash.
func (v cephView) cloneOrCopy(ctx context.Context, parent string, spec hypervisor.VolumeSpec) error {
	if err := v.checkFree(ctx, spec.Name); err != nil {
		return err
	}
	image, _, _ := strings.Cut(parent, "@")
	source, err := v.find(ctx, image)
	if err != nil {
		return err
	}
	if v.mayClone(ctx, parent) {
		if err := v.clone(ctx, parent, spec.Name); !reply.Is(err) {
			return err
		}
	}
	if image == parent {
		spec.Bytes = max(spec.Bytes, source.Bytes)
	}
	base := hypervisor.Content{Path: path.Join(v.path, privateBase+spec.Name), Format: "raw"}
	err = v.h.endCopier(ctx, copierID(base.Path))
	if err == nil {
		err = v.deleteCephVolume(ctx, path.Base(base.Path))
	}
	if err == nil || isNotFound(err) {
		err = v.createEmpty(ctx, path.Base(base.Path), spec.Bytes)
	}
	if err == nil {
		err = v.h.CopyVolume(ctx, base.Path, hypervisor.VolumeCopy{
			From: hypervisor.Content{Path: spec.BackingPath, Format: "raw"}, To: base,
		}, nil)
	}
	if err == nil {
		err = v.checkFree(ctx, spec.Name)
	}
	if err != nil {
		return err
	}
	return v.clone(ctx, path.Base(base.Path), spec.Name)
}

// clone waits for the driver's first clone of the parent, which makes the snapshot that the others then share.
func (v cephView) clone(ctx context.Context, parent, name string) (err error) {
	key, done := path.Join(v.path, parent), make(chan struct{})
	for {
		first, begun := v.h.ceph.parents.LoadOrStore(key, done)
		if !begun {
			break
		}
		select {
		case <-first.(chan struct{}):
		case <-ctx.Done():
			return v.h.blameCeph(ctx, readCall, &rpcconn.NotSentError{Err: ctx.Err()})
		}
		if now, _ := v.h.ceph.parents.Load(key); now == first || v.isStalled() {
			break
		}
	}
	defer close(done)
	err = v.do(ctx, cephChange, func(rpc *golibvirt.Libvirt) error {
		_, err := rpc.StorageVolCreateXMLFrom(v.ref, imageXML(name, 0), volumeRef(v.ref, parent), 0)
		return err
	})
	if err != nil {
		v.h.ceph.parents.CompareAndDelete(key, done)
	}
	return err
}

// resize needs a size in libvirt's list that is current. With an old one, it could shrink the image.
func (v cephView) resize(ctx context.Context, name string, bytes int64) error {
	return v.do(ctx, cephChange, func(rpc *golibvirt.Libvirt) error {
		return rpc.StorageVolResize(volumeRef(v.ref, name), uint64(bytes), 0)
	})
}

// grow gives a volume at least a size.
func (v cephView) grow(ctx context.Context, name string, bytes int64) (hypervisor.Volume, error) {
	volume, err := v.find(ctx, name)
	if bytes = wholeSectors(bytes); err != nil || volume.Bytes >= bytes {
		return volume, err
	}
	// libvirt may count whole objects as allocated, and then takes growth within the last one for shrinking.
	if err = v.resize(ctx, name, bytes); reply.HasCode(err, golibvirt.ErrInvalidArg) {
		err = v.growByQEMU(ctx, name, bytes)
	}
	return v.volume(name, bytes, volume.Allocated), err
}

func (v cephView) growByQEMU(ctx context.Context, name string, bytes int64) error {
	disk := []domainxml.CopierSource{{Path: path.Join(v.path, name)}}
	return v.h.onCopier(ctx, v.h.helperID(), disk, func(rpc *golibvirt.Libvirt, dom golibvirt.Domain) error {
		return growDisk(rpc, dom, domainxml.CopierDisk(0), bytes)
	})
}

func (h *host) resizeCephVolume(
	ctx context.Context, action string, pool hypervisor.Pool, name string, bytes int64,
) error {
	return h.changeCeph(ctx, action, pool, func(v cephView) error {
		volume, err := v.grow(ctx, name, bytes)
		if err == nil && volume.Bytes > wholeSectors(bytes) {
			return errShrinks(volume.Bytes)
		}
		return err
	})
}

// deleteCephVolume deletes a volume and its private base.
func (v cephView) deleteCephVolume(ctx context.Context, name string) error {
	_, err := v.find(ctx, name)
	if err == nil {
		err = v.removeWithOwnSnapshots(ctx, name)
	}
	if err == nil || isNotFound(err) {
		if baseErr := v.removeWithOwnSnapshots(ctx, privateBase+name); errors.Is(baseErr, hypervisor.ErrState) {
			return baseErr
		} else if baseErr != nil && !isNotFound(baseErr) {
			return fmt.Errorf("%w: its base is left: %v", hypervisor.ErrUnknown, baseErr)
		}
	}
	return err
}

func (v cephView) removeImage(ctx context.Context, name string, flags golibvirt.StorageVolDeleteFlags) error {
	v.h.ceph.parents.Delete(path.Join(v.path, name))
	remove := func(rpc *golibvirt.Libvirt) error { return rpc.StorageVolDelete(volumeRef(v.ref, name), flags) }
	err := v.do(ctx, cephRemove, remove)
	if fault, ok := errors.AsType[*hypervisor.PoolError](err); ok && fault.Fault == hypervisor.PoolCephSilent {
		return fmt.Errorf("%w; libvirt can't delete from a full pool either: if `ceph health detail` says that it is "+
			"full, raise its quota or the cluster's full ratio first", err)
	}
	if reply.Is(err) && !reply.HasCode(err, golibvirt.ErrNoStorageVol) {
		return fmt.Errorf("%w: Ceph keeps a volume that has clones or snapshots, or that a QEMU had open within the "+
			"last 30 s: %v", hypervisor.ErrState, err)
	}
	return err
}
