package sim

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"path"
	"slices"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// Values of blocks that no guest may see.
const (
	Residue uint32 = 0xdeadbeef // what an earlier guest left in the extents of a new logical volume
	Garbage uint32 = 0xbadf00d  // data that was read or written in the wrong format, or copied while it changed
)

// filledWith returns a disk that has one value in all blocks.
func filledWith(value uint32) (data Data) {
	for i := range data {
		data[i] = value
	}
	return data
}

func (p *pool) kind() spec.PoolType { return spec.PoolTypeAt(p.path) }

// isDevice reports whether a volume lies in a Ceph pool or a volume group.
func (v *volume) isDevice() bool { return v.Type != "" }

// findRawPool is findPool for Ceph pools and volume groups, which exist unless they were unmounted. A group is shared
// once a caller has said so.
func (w *World) findRawPool(h *host, at string, shared bool) (*pool, error) {
	switch {
	case slices.Contains(h.Unmounted, at):
		return nil, fmt.Errorf("pool %s: %w", at, hypervisor.ErrNotFound)
	case spec.PoolTypeAt(at) == spec.PoolRBD:
		return w.sharedPool(at), w.reachCeph(h, w.sharedPool(at))
	case shared || w.shared[at] != nil:
		return w.sharedPool(at), nil
	}
	return h.pool(at), nil
}

// newDevice is newVolume for a Ceph pool or a volume group.
func (t *txn) newDevice(h *host, p *pool, want hypervisor.VolumeSpec) (*volume, error) {
	v := &volume{Format: "raw", Bytes: roundUp(want.Bytes, sector), Type: p.kind()}
	t.touch(v)
	v.Born = v.Modified
	switch {
	case want.Format != "raw":
		return nil, fmt.Errorf("%w: the pool holds only raw volumes", hypervisor.ErrRefused)
	case t.w.availableBytes(h, p) == 0:
		return nil, hypervisor.ErrNoSpace
	case want.BackingPath != "":
		return v, v.cloneFrom(p, t.w.findFile(h, want.BackingPath))
	case v.Type == spec.PoolLogical:
		return v, t.allocateExtents(h, file{v, p, want.Name})
	}
	return v, nil
}

// releaseDevice makes the checks with which Ceph and LVM begin a deletion. LVM sees only the users on its own host.
func (t *txn) releaseDevice(h *host, f file) error {
	if user, ok := t.w.writerOf(f); ok && (f.Type == spec.PoolRBD || user.host == h.name) {
		t.addViolation(Violation{Kind: DiskDeleted, UUID: user.uuid, Hosts: []string{h.name}, Path: f.lock().path})
		return fmt.Errorf("volume %s: %w: it is open", f.name, hypervisor.ErrState)
	}
	for _, other := range f.pool.volumes {
		if other.Parent == f.name {
			return fmt.Errorf("volume %s: %w: it has clones or snapshots", f.name, hypervisor.ErrState)
		}
	}
	t.changeGroup(h, f.pool)
	return nil
}

// checkContent notes a violation if a guest is given a disk with blocks that it must not see.
func (t *txn) checkContent(h *host, uuid string, disk hypervisor.Disk) {
	data, _ := t.w.readChain(h, disk.Path)
	_, v := t.w.findDisk(h, disk.Path)
	found := Violation{UUID: uuid, Hosts: []string{h.name}, Path: disk.Path}
	switch {
	case v.Reborn:
		found.Kind = ReusedName
	case slices.Contains(data[:], Residue):
		found.Kind = StaleDisk
	case slices.Contains(data[:], Garbage), disk.Format == "raw" && v.Format == "qcow2" && !disk.ReadOnly:
		found.Kind = GarbledDisk
	default:
		return
	}
	t.addViolation(found)
}

// checkMirror makes QEMU's checks of a copy of a running disk into or out of a device. QEMU would write raw data over a
// qcow2 file without complaint, which is refused here all the same.
func checkMirror(from, to *volume, format string) error {
	if (from.isDevice() || to.isDevice()) && (from.Bytes != to.Bytes && !to.isDevice() || format != to.Format) {
		return fmt.Errorf("%w: %d bytes can't be mirrored as %s into %d bytes of %s",
			hypervisor.ErrRefused, from.Bytes, format, to.Bytes, to.Format)
	}
	return nil
}

// isLockedOut reports whether a host is refused a disk that a guest writes. Ceph hands its lock from writer to writer.
// A logical volume is protected on the writer's own host, and elsewhere only by a lease.
func (w *World) isLockedOut(h *host, lock diskLock, writer lockOwner) bool {
	switch hypervisor.TypeOf(lock.path) {
	case spec.PoolRBD:
		return false
	case spec.PoolLogical:
		return writer.host == h.name || !w.host(writer.host).Lease.Cut
	}
	return true
}

// uploadedData returns the blocks of a device after an upload, which leaves the rest of the device as it was.
func (o *openVolume) uploadedData(head []byte) Data {
	if _, isQcow2 := parseQcow2Header(head); isQcow2 {
		return filledWith(Garbage)
	}
	data := ParseData(head)
	if o.wasStale && o.Size < o.Bytes {
		data[diskBlocks-1] = Residue
	}
	return data
}

// deviceReader reads an upload, and then the rest of its device.
func (v *volume) deviceReader() *volumeReader {
	var stale []byte
	if slices.Contains(v.Data, Residue) {
		stale = bytes.Repeat([]byte("an earlier guest's data "), 200)
	}
	all := io.MultiReader(newContentReader(v.Content, v.Size), bytes.NewReader(stale), zeros{})
	return &volumeReader{io.LimitReader(all, v.Bytes), v.Bytes}
}

// StartMark counts the starts and arrivals of a domain on the host.
func (c *conn) StartMark(ctx context.Context, name string) (string, error) {
	return call(ctx, c, "StartMark", func(*txn) (string, error) {
		return fmt.Sprint(c.host.DeviceStarts[name], "+", c.host.fileStarts[name]), nil
	})
}

// countStart advances a domain's StartMark. To keep the journal short, only those of domains with devices are stored.
func (t *txn) countStart(h *host, def *hypervisor.Definition) {
	if !slices.ContainsFunc(def.Disks, func(d hypervisor.Disk) bool { return isDevicePath(d.Path) }) {
		h.fileStarts = orEmpty(h.fileStarts)
		h.fileStarts[def.Name]++
		return
	}
	h.DeviceStarts = orEmpty(h.DeviceStarts)
	h.DeviceStarts[def.Name]++
	t.logHost(h)
}

func isDevicePath(at string) bool { return spec.PoolTypeAt(path.Dir(at)) != spec.PoolDir }
