package libvirt

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
	"github.com/novaplan/novaplan/spec"
)

// findSectorSize returns the size of sectors that a guest is to be told for a disk that is new to it. QEMU doesn't ask
// the disk. A partition table decides, because it counts in the sectors that its writer was told. Otherwise the disk's
// own size does.
func (h *host) findSectorSize(ctx context.Context, action, disk string) (int, error) {
	var size int64
	head, err := query(ctx, h, func(rpc *golibvirt.Libvirt) (head []byte, err error) {
		size, head, err = measureDevice(rpc, disk)
		return head, err
	})
	sectors := sectorsOfTable(head, size)
	if err == nil && sectors == 0 {
		sectors, err = h.readSectorSize(ctx, size)
	}
	if reply.Is(err) || errors.Is(err, errSectorsUnknown) {
		return 0, h.failAs(action, hypervisor.ErrRefused, "the size of the sectors of %s is unknown: %v. Write what "+
			"`blockdev --getss %[1]s` prints there as sector_size in the device block", disk, err)
	}
	return sectors, h.failRead(action, err)
}

var errSectorsUnknown = errors.New("the host's disks of its size don't tell")

// measureDevice returns the size and the first two sectors of a block device.
func measureDevice(rpc *golibvirt.Libvirt, device string) (size int64, head []byte, err error) {
	dom, definition := fileProbe(device)
	defer rpc.DomainUndefineFlags(dom, 0)
	for range 3 { // Another reader may remove the probe.
		var physical uint64
		if _, err = rpc.DomainDefineXMLFlags(definition, 0); err == nil {
			_, _, physical, err = rpc.DomainGetBlockInfo(dom, device, 0)
		}
		if size = int64(physical); err == nil {
			head, err = rpc.DomainBlockPeek(dom, device, 0, uint32(min(size, 2*spec.LargeSectors)), 0)
		}
		if !reply.HasCode(err, golibvirt.ErrNoDomain) {
			break
		}
	}
	return size, head, err
}

// sectorsOfTable returns the size of sectors that the partition table at the head of a disk shows, or 0.
func sectorsOfTable(head []byte, size int64) int {
	if len(head) < 2*spec.LargeSectors {
		return 0
	}
	hasGPT := func(sector int) bool { return bytes.HasPrefix(head[sector:], []byte("EFI PART")) }
	switch small, large := hasGPT(spec.SmallSectors), hasGPT(spec.LargeSectors); {
	case small && !large:
		return spec.SmallSectors
	case large && !small:
		return spec.LargeSectors
	case large || string(head[510:512]) != "\x55\xaa":
		return 0
	}
	for entry := range slices.Chunk(head[446:510], 16) { // An MBR's partition may be too large for large sectors.
		end := int64(binary.LittleEndian.Uint32(entry[8:])) + int64(binary.LittleEndian.Uint32(entry[12:]))
		if entry[0]&0x7f == 0 && entry[4] != 0 && end*spec.SmallSectors <= size && end*spec.LargeSectors > size {
			return spec.SmallSectors
		}
	}
	return 0
}

// readSectorSize returns the size of sectors that all block devices with a size in bytes have. libvirt can't follow a
// link to the kernel's name of a device.
func (h *host) readSectorSize(ctx context.Context, size int64) (sectors int, err error) {
	table, err := query(ctx, h, func(rpc *golibvirt.Libvirt) ([]byte, error) {
		return peekWholeFile(rpc, "/proc/partitions")
	})
	if err != nil {
		return 0, err
	}
	for line := range strings.Lines(string(table)) {
		fields := strings.Fields(line) // major, minor, KiB and name
		if len(fields) != 4 || fields[2] != strconv.FormatInt(size>>10, 10) {
			continue
		}
		folder := fmt.Sprintf("/sys/dev/block/%s:%s", fields[0], fields[1])
		text, err := h.readKernelFile(ctx, folder+"/queue/logical_block_size")
		if isFileMissing(err) { // It is a partition.
			text, err = h.readKernelFile(ctx, folder+"/../queue/logical_block_size")
		}
		if err != nil {
			return 0, err
		}
		one, _ := strconv.Atoi(text)
		if one == 0 || sectors != 0 && one != sectors {
			return 0, errSectorsUnknown
		}
		sectors = one
	}
	if sectors == 0 {
		return 0, errSectorsUnknown
	}
	return sectors, nil
}
