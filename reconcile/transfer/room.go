package transfer

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

const mib = 1 << 20

// checkRoom fails if a pool lacks room for what the route writes to it. A pool that runs full stops its other guests.
func (t *transfer) checkRoom(ctx context.Context) error {
	if t.Small || t.route.Carrier == Load || t.used { // A used target has passed the check, and holds some of the room.
		return nil
	}
	err := t.checkRoomFor(ctx, fullCopyBytes(t.From.top()))
	if !errors.Is(err, hypervisor.ErrNoSpace) || t.route.KeepsBytes() {
		return err
	}
	data := t.sourceBytes() // The disk may be far from full, so it is measured.
	if !t.readsStored() {
		open := func(p hypervisor.Pool) (hypervisor.Host, error) { return t.Pool(ctx, t.From.Files[0].At.Host, p) }
		if data, err = measure(ctx, open, t.From.Files); err != nil {
			return err
		}
	}
	return t.checkRoomFor(ctx, min(data, fullCopyBytes(t.From.top())))
}

// sourceBytes returns the room that the source's own files take.
func (t *transfer) sourceBytes() (sum int64) {
	for _, f := range t.From.Stored {
		sum += f.FileBytes
	}
	if len(t.From.Stored) == 0 {
		return t.From.Files[0].Allocated
	}
	return sum
}

// checkRoomFor is checkRoom, given the bytes that a copy by QEMU takes.
func (t *transfer) checkRoomFor(ctx context.Context, converted int64) error {
	var pools []disk.Ref // without names
	needs := map[disk.Ref]int64{}
	add := func(pool disk.Ref, bytes int64) {
		if !slices.Contains(pools, pool) {
			pools = append(pools, pool)
		}
		needs[pool] += bytes
	}
	carried := t.sourceBytes()
	if t.route.Pack {
		carried = converted
		add(t.From.Files[0].At.FileBeside(""), converted)
	}
	if t.route.Convert {
		add(t.To.Sibling(""), converted)
	}
	if t.route.Carrier != NoCarrier && t.route.Convert {
		add(t.To.FileBeside(""), carried)
	} else if t.route.Carrier != NoCarrier {
		add(t.To.Sibling(""), carried)
	}
	for _, pool := range pools {
		free, err := t.freeBytes(ctx, pool)
		if err != nil {
			return err
		}
		if needs[pool] > free {
			return fmt.Errorf("%w: copying %s takes up to %d MiB, pool %s on %s has %d MiB left", hypervisor.ErrNoSpace,
				t.From.Name, (needs[pool]+mib-1)/mib, pool.Pool.Path, t.hostName(pool.Host), free/mib)
		}
	}
	return nil
}

// freeBytes returns how much data fits into the pool of a volume. There is no limit if the host can't tell, or if the
// pool isn't thin: that refuses to create a volume which doesn't fit.
func (e *Env) freeBytes(ctx context.Context, at disk.Ref) (int64, error) {
	if !disk.TraitsOf(at.Pool).Thin {
		return math.MaxInt64, nil
	}
	h, err := e.Host(ctx, at.Host)
	if err != nil {
		return 0, err
	}
	info, err := h.EnsurePool(ctx, at.Pool)
	if err != nil {
		return 0, fmt.Errorf("pool %s on %s: %w", at.Pool.Path, e.hostName(at.Host), err)
	}
	if info.Capacity == 0 {
		return math.MaxInt64, nil
	}
	return RoomForData(e.State(), at.Pool, info), nil
}

// RoomForData returns how much data fits into the free bytes of a pool. Ceph counts each of its replicas.
func RoomForData(st state.State, pool hypervisor.Pool, info hypervisor.PoolInfo) int64 {
	if st.Desired != nil {
		if ceph := st.Desired.Spec.CephOf(pool.Path); ceph != nil {
			return int64(float64(info.Available) / ceph.Copies())
		}
	}
	return info.Available
}

// OpenPool returns a connection to a host on which a pool is usable.
type OpenPool func(hypervisor.Pool) (hypervisor.Host, error)

// CopyBytes returns the most that QEMU's copies of disks take. Those include the backing files, and are not compressed.
// If the disks fit into free bytes even when they are full, it returns their sizes and looks no closer.
func CopyBytes(ctx context.Context, open OpenPool, in *state.Instance, disks []state.Disk, free int64) (int64, error) {
	var full, needed int64
	files := make([]File, len(disks))
	for i, d := range disks {
		at := disk.At(in.Host, in.PoolOf(d), d.Path)
		h, err := open(at.Pool)
		if err != nil {
			return 0, err
		}
		v, err := at.Get(ctx, h)
		if err != nil {
			return 0, err
		}
		files[i] = File{at, disk.Unmask(v, d.Format)}
		full += fullCopyBytes(files[i].Volume)
	}
	if full <= free {
		return full, nil
	}
	for _, f := range files {
		bytes, err := measureChain(ctx, open, f.At, f.Volume)
		if err != nil {
			return 0, err
		}
		needed += min(bytes, fullCopyBytes(f.Volume))
	}
	return needed, nil
}

// fullCopyBytes returns the file size of a fully allocated qcow2 copy of v, with its tables.
func fullCopyBytes(v hypervisor.Volume) int64 { return v.Bytes + v.Bytes/4096 + mib }

// measure adds up the data of files. Any other volume counts for nothing: its host may know only its size, and a disk
// that is mostly empty must not be refused for that.
func measure(ctx context.Context, open OpenPool, files []File) (sum int64, err error) {
	for _, f := range files {
		if !disk.AreFiles(f.At.Pool) {
			continue
		}
		bytes, err := measureChain(ctx, open, f.At, f.Volume)
		if err != nil {
			return 0, err
		}
		sum += bytes
	}
	return sum, nil
}

// measureChain adds up the data of v and its backing files, as far as those are files that the host can describe.
func measureChain(ctx context.Context, open OpenPool, at disk.Ref, v hypervisor.Volume) (int64, error) {
	var sum int64
	h, err := open(at.Pool)
	for seen := map[string]bool{}; err == nil; {
		bytes := v.Allocated
		if disk.HasHeader(v.Format) || !disk.AreFiles(at.Pool) {
			if bytes, err = h.MeasureCopy(ctx, at.Pool, at.Name); err != nil {
				return 0, err
			}
		}
		sum += bytes
		if seen[v.BackingPath] || !disk.HasBackingFile(v) {
			break
		}
		seen[v.BackingPath], at = true, at.Backing(v)
		if h, err = open(at.Pool); err == nil {
			v, err = at.Get(ctx, h)
		}
		if err != nil && !hypervisor.IsUnanswered(err) {
			return sum, nil
		}
	}
	return sum, err
}
