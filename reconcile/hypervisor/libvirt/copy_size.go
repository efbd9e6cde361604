package libvirt

import (
	"context"
	"encoding/binary"
	"path"
	"strings"

	"github.com/novaplan/novaplan/internal/qcow2"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// MeasureCopy implements hypervisor.Backups. libvirt doesn't tell whether a file is compressed, so the tables are read.
func (h *host) MeasureCopy(ctx context.Context, pool hypervisor.Pool, name string) (int64, error) {
	if isCeph(pool) && strings.HasPrefix(name, "np-") { // Any other image may have a parent in another pool.
		return h.measureCephCopy(ctx, pool, name)
	}
	if !pool.Type().Traits().Files { // QEMU may see no holes there.
		volume, err := h.GetVolume(ctx, pool, name)
		return volume.Bytes, err
	}
	action := "measure volume " + path.Join(pool.Path, name)
	defer h.holdSubfolder(pool)()
	ref, err := h.lookupVolume(ctx, pool, name)
	if err != nil {
		return 0, h.failRead(action, err)
	}
	volume, err := h.describeVolume(ctx, ref)
	if err != nil {
		return 0, h.failRead(action, err)
	}
	saved, err := savedByCompression(func(offset, length uint64) ([]byte, error) {
		return h.readRange(ctx, ref, int64(offset), int64(length))
	})
	return volume.Allocated + saved, h.failRead(action, err)
}

// measureCephCopy returns the most data that one of novaplan's images can show. libvirt counts only an image's own
// objects and doesn't name its parent, so the fullest image that could be the parent is added.
func (h *host) measureCephCopy(ctx context.Context, pool hypervisor.Pool, name string) (int64, error) {
	volume, err := h.GetVolume(ctx, pool, name)
	if err != nil {
		return 0, err
	}
	base, err := h.GetVolume(ctx, pool, privateBase+name)
	parents := []hypervisor.Volume{base}
	if isNotFound(err) {
		parents, err = h.SelectVolumes(ctx, pool, hypervisor.IsCloneParent)
	}
	var inherited int64
	for _, parent := range parents {
		if parent.Bytes <= volume.Bytes {
			inherited = max(inherited, parent.Allocated)
		}
	}
	return min(volume.Allocated+inherited, volume.Bytes), err
}

// savedByCompression returns by how many bytes the compressed clusters of a qcow2 file are shorter than their data, or
// 0 for any other file. read returns less than it is asked for at the end of the file.
func savedByCompression(read func(offset, length uint64) ([]byte, error)) (saved int64, err error) {
	const sector = 512
	be := binary.BigEndian
	head, err := read(0, qcow2.HeaderBytes)
	if err != nil {
		return 0, err
	}
	h, err := qcow2.Parse(head)
	if err != nil || !h.HasValidClusterSize() || h.L1Entries == 0 || h.L1Entries > qcow2.MaxL1Entries {
		return 0, nil
	}
	bits, stride := h.ClusterBits, h.L2EntryBytes()
	l1, err := read(h.L1Offset, 8*uint64(h.L1Entries))
	for ; err == nil && len(l1) >= 8; l1 = l1[8:] {
		var l2 []byte
		if at := be.Uint64(l1) & qcow2.OffsetMask; at != 0 {
			l2, err = read(at, 1<<bits)
		}
		for ; len(l2) >= stride; l2 = l2[stride:] {
			if entry := be.Uint64(l2); entry&qcow2.Compressed != 0 {
				// The entry counts the sectors after the first. The first and the last may be shared with others.
				further := int64(entry >> (70 - bits) & (1<<(bits-8) - 1))
				saved += max(0, 1<<bits-max(0, further-1)*sector)
			}
		}
	}
	return saved, err
}
