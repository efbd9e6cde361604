package libvirt

import (
	"context"
	"errors"
	"path"
	"slices"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/foundxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
)

// decodeDomain is domainxml.Decode with the paths of the disks that are named by pool and volume. A path stays empty if
// the host doesn't have the pool, or the volume is no file or device.
func (h *host) decodeDomain(ctx context.Context, text string) (domainxml.Decoded, error) {
	decoded, _, err := h.decodeDump(ctx, text)
	return decoded, err
}

// decodeDump is decodeDomain, and also returns the XML as a dump.
func (h *host) decodeDump(ctx context.Context, text string) (domainxml.Decoded, domainxml.Dump, error) {
	decoded, dump, err := domainxml.DecodeDump(text)
	if decoded.OnCeph { // Its other definition may not be, so this is never taken back.
		h.ceph.domains.Store(decoded.UUID, true)
	} else {
		h.ceph.domains.LoadOrStore(decoded.UUID, false)
	}
	for i, disk := range decoded.Disks {
		if disk.Volume != "" && err == nil {
			decoded.Disks[i].Path, err = h.volumePath(ctx, disk.Pool, disk.Volume)
		}
	}
	return decoded, dump, err
}

func (h *host) volumePath(ctx context.Context, pool, volume string) (file string, err error) {
	defer func() {
		// A host without a storage daemon can still list its domains.
		if reply.Is(err) || hypervisor.FailedSubdriver(err) == hypervisor.SubdriverStorage {
			file, err = "", nil
		}
		if hypervisor.IsPoolSilent(err) {
			file, err = "", nil
			if dir := h.hangs.folderOf(pool); dir != poolList {
				file = path.Join(dir, volume)
			}
		}
	}()
	ref, err := query(h.forPool(ctx, pool), h, func(rpc *golibvirt.Libvirt) (golibvirt.StoragePool, error) {
		return rpc.StoragePoolLookupByName(pool)
	})
	if err != nil {
		return "", err
	}
	doc, err := h.readPoolXML(ctx, ref)
	if err != nil {
		return "", err
	}
	if isFolder(doc) || doc.Type == "logical" { // This holds also while the pool is inactive.
		h.hangs.folders.Store(pool, path.Clean(doc.Path))
		return path.Join(doc.Path, volume), nil
	}
	vol, err := h.lookupInPool(ctx, ref, volume)
	if err != nil {
		return "", err
	}
	file, err = query(ctx, h, func(rpc *golibvirt.Libvirt) (string, error) { return rpc.StorageVolGetPath(vol) })
	if !path.IsAbs(file) {
		file = ""
	}
	return file, err
}

// locateVolumes fills in the paths of the disks that a definition names by pool and volume.
func (h *host) locateVolumes(ctx context.Context, def *foundDefinition) error {
	found := &def.Found
	decoded, err := h.decodeDomain(ctx, def.text)
	if err != nil {
		return err
	}
	for _, named := range decoded.Disks {
		i := slices.IndexFunc(found.Disks, func(d hypervisor.FoundDisk) bool { return d.Target == named.Dev })
		if named.Volume == "" || i < 0 {
			continue
		}
		disk := &found.Disks[i]
		disk.Path = named.Path
		switch {
		case disk.Path == "":
			def.lostVolumes[disk.Target] = "the volume " + named.Volume + " of pool " + named.Pool
			prevent(found, disk.Target+" is "+def.lostVolumes[disk.Target]+", which has no path",
				"see `virsh pool-info`", hypervisor.CanMove, hypervisor.CanCopyDisks)
		case foundxml.IsDevice(disk.Path):
			disk.Block, disk.LookedUp = true, named.Volume != path.Base(disk.Path)
		}
	}
	return nil
}

// measureDisks finds the size and the backing files of each disk. live has the disks of the running guest, if any.
func (h *host) measureDisks(
	ctx context.Context, dom golibvirt.Domain, def *foundDefinition, live []hypervisor.FoundDisk,
) error {
	found := &def.Found
	for i := range found.Disks {
		disk := &found.Disks[i]
		if !disk.Block && foundxml.IsDevice(disk.Path) { // QEMU accepts a device in place of a file.
			disk.Block = true
		}
		err := h.measureDisk(ctx, dom, def, disk, live)
		refusal, refused := reply.From(err)
		switch {
		case err == nil:
		case isFileMissing(err):
			disk.Missing = true
			prevent(found, disk.Target+" is "+disk.Path+", which doesn't exist",
				"bring it back, or remove the disk with `virsh edit`", hypervisor.CanMove, hypervisor.CanCopyDisks)
		case errors.Is(err, errBrokenChain):
			prevent(found, disk.Target+" stands on "+disk.Backing[len(disk.Backing)-1]+", which can't be opened",
				"see `qemu-img info --backing-chain`", hypervisor.CanMove, hypervisor.CanCopyDisks)
		case !refused || reply.HasCode(err, golibvirt.ErrNoDomain, golibvirt.ErrOperationTimeout):
			return err
		case disk.Path != "" && disk.Ceph == nil: // libvirt measures most network disks only while their guest runs.
			prevent(found, disk.Target+" can't be read: "+refusal.Message, "",
				hypervisor.CanMove, hypervisor.CanCopyDisks)
		}
	}
	return nil
}

func isFileMissing(err error) bool {
	return errors.Is(err, hypervisor.ErrNotFound) || reply.HasErrno(err, reply.ENOENT, reply.ENOTDIR) ||
		reply.HasCode(err, golibvirt.ErrNoStorageVol)
}

func (h *host) measureDisk(
	ctx context.Context, dom golibvirt.Domain, def *foundDefinition, disk *hypervisor.FoundDisk,
	live []hypervisor.FoundDisk,
) error {
	open := slices.IndexFunc(live, func(d hypervisor.FoundDisk) bool {
		return d.Target == disk.Target && d.Path == disk.Path
	})
	isFile := disk.Path != "" && !disk.Block
	var unread error
	if isFile {
		if _, unread = h.readChain(ctx, disk, def.chains[disk.Target]); unread != nil && !isUnreadable(unread) {
			return unread
		}
	}
	// The domain knows the size of its open disks best. While it is off, it can read some that no pool can.
	if open < 0 && (live != nil || disk.Ceph != nil || isFile && (unread == nil || disk.Format != "raw")) {
		return unread
	}
	bytes, err := query(ctx, h, func(rpc *golibvirt.Libvirt) (int64, error) {
		_, capacity, _, err := rpc.DomainGetBlockInfo(dom, disk.Target, 0)
		return int64(capacity), err
	})
	if reply.Is(err) && isFile {
		return unread
	}
	disk.Bytes = bytes
	if open >= 0 && err == nil {
		checkOpenDisk(&def.Found, disk, unread)
		disk.Backing = live[open].Backing
	}
	return err
}

// checkOpenDisk names a file that was deleted while the guest has it open. unread is the error of readChain.
func checkOpenDisk(found *hypervisor.Found, disk *hypervisor.FoundDisk, unread error) {
	o := hypervisor.Obstacle{Prevents: hypervisor.CanStartAgain, Subject: disk.Target}
	switch {
	case errors.Is(unread, errBrokenChain):
		o.Why = disk.Target + " stands on " + disk.Backing[len(disk.Backing)-1] + ", which can't be opened again"
		o.Subject, o.Cure = "backing-file", "merge it into the disk with `virsh blockpull` before the guest stops"
		prevent(found, o.Why, o.Cure, hypervisor.CanMoveCold)
	case isFileMissing(unread) && disk.CDROM:
		o.Why = disk.Target + " is " + disk.Path + ", which doesn't exist any more"
		o.Cure = "eject it with `virsh change-media --eject --live --config`"
		prevent(found, o.Why, o.Cure, hypervisor.CanMove)
	default:
		return
	}
	found.Obstacles = append(found.Obstacles, o)
}
