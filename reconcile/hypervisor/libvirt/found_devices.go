package libvirt

import (
	"context"
	"crypto/sha256"
	"fmt"
	"path"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
)

// worldWideName matches the paths that udev and multipath derive from a device's identity, or from its iSCSI target.
var worldWideName = lazy.Regexp(`^/dev/(` +
	`disk/by-id/(wwn-|scsi-[23]|nvme-(eui|uuid)\.|dm-uuid-(part\d+-)?(mpath|LVM)-)|` +
	`disk/by-path/ip-.+-iscsi-.+-lun-|mapper/[23][0-9a-f]{16})[^/]+$`)

// sampleDevice returns the hypervisor.FoundDisk.Sample of a block device. It returns ErrNotFound if the host can't read
// or identify the device. An identity alone isn't enough: cloned hosts and software targets repeat them.
func (h *host) sampleDevice(ctx context.Context, device string) (string, error) {
	if !worldWideName().MatchString(device) {
		ctx = forSearch(ctx)
	}
	sample, err := query(ctx, h, func(rpc *golibvirt.Libvirt) (string, error) {
		identity := device
		if !worldWideName().MatchString(device) {
			// The key is the UUID of a logical volume or the serial number of a LUN, and otherwise a path.
			ref, err := rpc.StorageVolLookupByPath(device)
			if identity = ref.Key; err != nil || path.IsAbs(identity) {
				return "", err
			}
		}
		head, err := peekDevice(rpc, device)
		return fmt.Sprintf("%s %x", identity, sha256.Sum256(head)), err
	})
	if reply.Is(err) || err == nil && sample == "" {
		return "", fmt.Errorf("%s: %w", device, hypervisor.ErrNotFound)
	}
	return sample, err
}

// peekDevice reads a device's beginning as the disk of a probe that never runs, like readKernelFile.
func peekDevice(rpc *golibvirt.Libvirt, device string) ([]byte, error) {
	return peekFile(rpc, device, headBytes)
}

// peekFile is peekDevice for a given number of bytes.
func peekFile(rpc *golibvirt.Libvirt, file string, size uint32) (head []byte, err error) {
	dom, definition := fileProbe(file)
	for range 3 { // Another reader may remove the probe.
		if _, err = rpc.DomainDefineXMLFlags(definition, 0); err == nil {
			head, err = rpc.DomainBlockPeek(dom, file, 0, size, 0)
			_ = rpc.DomainUndefineFlags(dom, 0) // The next call removes one that is left.
		}
		if !reply.HasCode(err, golibvirt.ErrNoDomain) {
			break
		}
	}
	return head, err
}

// sampleDevices fills in the samples of those block devices that have one.
func (h *host) sampleDevices(ctx context.Context, disks []hypervisor.FoundDisk) (err error) {
	for i := range disks {
		if d := &disks[i]; d.Block && d.Ceph == nil && !d.CDROM {
			d.Sample, err = h.sampleDevice(ctx, d.Path)
			if err != nil && !isFileMissing(err) {
				return err
			}
		}
	}
	return nil
}
