package inspection

import (
	"context"
	"errors"
	"path"
	"slices"
	"strings"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/foundxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
)

// Decode is domainxml.Decode with the paths of the disks that are named by pool and volume. A path stays empty if the
// host doesn't have the pool, or the volume is no file or device.
func (h Host) Decode(ctx context.Context, text string) (domainxml.Decoded, error) {
	decoded, err := domainxml.Decode(text)
	for i, disk := range decoded.Disks {
		if disk.Volume != "" && err == nil {
			decoded.Disks[i].Path, err = h.volumePath(ctx, disk.Pool, disk.Volume)
		}
	}
	return decoded, err
}

func (h Host) volumePath(ctx context.Context, pool, volume string) (file string, err error) {
	defer func() {
		// A host without a storage daemon can still list its domains.
		if reply.Is(err) || hypervisor.FailedSubdriver(err) == hypervisor.SubdriverStorage {
			file, err = "", nil
		}
	}()
	ref, err := ask(ctx, h, func(rpc *golibvirt.Libvirt) (golibvirt.StoragePool, error) {
		return rpc.StoragePoolLookupByName(pool)
	})
	if err != nil {
		return "", err
	}
	doc, err := h.readPool(ctx, ref)
	if err != nil {
		return "", err
	}
	if isFolder(doc) || doc.Type == "logical" { // This holds also while the pool is inactive.
		return path.Join(doc.Path, volume), nil
	}
	vol, err := h.lookupVolume(ctx, ref, volume)
	if err != nil {
		return "", err
	}
	file, err = ask(ctx, h, func(rpc *golibvirt.Libvirt) (string, error) { return rpc.StorageVolGetPath(vol) })
	if !path.IsAbs(file) {
		file = ""
	}
	return file, err
}

// locateVolumes fills in the paths of the disks that a definition names by pool and volume.
func (h Host) locateVolumes(ctx context.Context, text string, found *hypervisor.Found) error {
	decoded, err := h.Decode(ctx, text)
	if err != nil {
		return err
	}
	for _, named := range decoded.Disks {
		i := slices.IndexFunc(found.Disks, func(d hypervisor.FoundDisk) bool { return d.Target == named.Dev })
		if named.Volume == "" || i < 0 {
			continue
		}
		disk := &found.Disks[i]
		switch disk.Path = named.Path; {
		case disk.Path == "":
			prevent(found, disk.Target+" is the volume "+named.Volume+" of pool "+named.Pool+", which has no path",
				"see `virsh pool-info`", hypervisor.CanMove, hypervisor.CanSnapshot)
		case isDevice(disk.Path):
			disk.Block = true
			found.Obstacles = append(found.Obstacles, foundxml.BlockDevice(*disk)...)
		}
	}
	return nil
}

func isDevice(file string) bool {
	return strings.HasPrefix(file, "/dev/") && !strings.HasPrefix(file, "/dev/shm/")
}

// measureDisks finds the size and the backing files of each disk. live has the disks of the running guest, if any.
func (h Host) measureDisks(
	ctx context.Context, dom golibvirt.Domain, found *hypervisor.Found, live []hypervisor.FoundDisk,
) error {
	for i := range found.Disks {
		disk := &found.Disks[i]
		if !disk.Block && isDevice(disk.Path) { // QEMU accepts a device in place of a file.
			disk.Block = true
			found.Obstacles = append(found.Obstacles, foundxml.BlockDevice(*disk)...)
		}
		err := h.measureDisk(ctx, dom, disk, live)
		refusal, refused := reply.From(err)
		switch {
		case err == nil:
		case isMissing(err):
			disk.Missing = true
			prevent(found, disk.Target+" is "+disk.Path+", which doesn't exist",
				"bring it back, or remove the disk with `virsh edit`", hypervisor.CanMove, hypervisor.CanSnapshot)
		case errors.Is(err, errBrokenChain):
			prevent(found, disk.Target+" stands on "+disk.Backing[len(disk.Backing)-1]+", which can't be opened",
				"see `qemu-img info --backing-chain`", hypervisor.CanMove, hypervisor.CanSnapshot)
		case !refused || reply.HasCode(err, golibvirt.ErrNoDomain, golibvirt.ErrOperationTimeout):
			return err
		case disk.Path != "": // libvirt measures most network disks only while their guest runs.
			prevent(found, disk.Target+" can't be read: "+refusal.Message, "",
				hypervisor.CanMove, hypervisor.CanSnapshot)
		}
	}
	return nil
}

func isMissing(err error) bool {
	return errors.Is(err, hypervisor.ErrNotFound) || reply.HasErrno(err, reply.ENOENT, reply.ENOTDIR) ||
		reply.HasCode(err, golibvirt.ErrNoStorageVol)
}

func (h Host) measureDisk(
	ctx context.Context, dom golibvirt.Domain, disk *hypervisor.FoundDisk, live []hypervisor.FoundDisk,
) (err error) {
	open := slices.IndexFunc(live, func(d hypervisor.FoundDisk) bool {
		return d.Target == disk.Target && d.Path == disk.Path
	})
	if open >= 0 {
		disk.Backing = live[open].Backing
	}
	isFile := disk.Path != "" && !disk.Block
	// A folder is scanned only where the domain can't answer. For a running one, it answers about the open disks.
	if open >= 0 || live == nil && (!isFile || disk.Format == "raw") {
		disk.Bytes, err = ask(ctx, h, func(rpc *golibvirt.Libvirt) (int64, error) {
			_, capacity, _, err := rpc.DomainGetBlockInfo(dom, disk.Target, 0)
			return int64(capacity), err
		})
		if !reply.Is(err) || !isFile {
			return err
		}
	}
	if !isFile {
		return nil
	}
	return h.readChain(ctx, disk)
}

var errBrokenChain = errors.New("a backing file can't be opened")

// maxChain is the depth of backing files at which libvirt gives up too.
const maxChain = 200

// readChain reads a file's size and its backing files from their headers.
func (h Host) readChain(ctx context.Context, disk *hypervisor.FoundDisk) error {
	volume, err := h.readFile(ctx, disk.Path)
	if err != nil {
		return err
	}
	if disk.Format == "raw" { // The guest wrote whatever looks like a header.
		disk.Bytes = volume.FileBytes
		return nil
	}
	disk.Bytes = volume.Bytes
	if disk.Backing != nil { // The definition's word counts.
		return nil
	}
	for path.IsAbs(volume.BackingPath) {
		below := path.Clean(volume.BackingPath)
		loops := below == disk.Path || slices.Contains(disk.Backing, below) || len(disk.Backing) == maxChain
		if disk.Backing = append(disk.Backing, below); loops {
			return errBrokenChain
		}
		if isDevice(below) {
			break
		}
		if volume, err = h.readFile(ctx, below); isMissing(err) {
			return errBrokenChain
		} else if err != nil {
			return err
		}
	}
	return nil
}
