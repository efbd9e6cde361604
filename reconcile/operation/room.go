package operation

import (
	"context"
	"fmt"
	"path"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// OpenPool returns a connection to a host on which a pool is usable.
type OpenPool func(hypervisor.Pool) (hypervisor.Host, error)

// CopyBytes returns the most that QEMU's copies of disks take. Those include the backing files, and are not compressed.
// If the disks fit into free bytes even when they are full, it returns their sizes and looks no closer.
func CopyBytes(ctx context.Context, open OpenPool, in *state.Instance, disks []state.Disk, free int64) (int64, error) {
	var full, needed int64
	files := make([]hypervisor.Volume, len(disks))
	for i, d := range disks {
		pool := hypervisorPool(in.PoolOf(d))
		h, err := open(pool)
		if err == nil {
			files[i], err = h.GetVolume(ctx, pool, path.Base(d.Path))
		}
		if err != nil {
			return 0, err
		}
		if v := &files[i]; d.Format == "raw" && v.Format != "raw" { // Its guest decides what it looks like.
			v.Format, v.Bytes, v.BackingPath = "raw", v.FileBytes, ""
		}
		full += fullCopyBytes(files[i])
	}
	if full <= free {
		return full, nil
	}
	for i, v := range files {
		bytes, err := measureChain(ctx, open, hypervisorPool(in.PoolOf(disks[i])), v)
		if err != nil {
			return 0, err
		}
		needed += min(bytes, fullCopyBytes(v))
	}
	return needed, nil
}

// fullCopyBytes returns what a qcow2 file with the size of v takes when it is full, with its tables.
func fullCopyBytes(v hypervisor.Volume) int64 { return v.Bytes + v.Bytes/4096 + emptyFileBytes }

// measureChain adds up the data of v and its backing files, as far as those are files that the host can describe.
func measureChain(ctx context.Context, open OpenPool, pool hypervisor.Pool, v hypervisor.Volume) (int64, error) {
	var sum int64
	h, err := open(pool)
	for seen := map[string]bool{}; err == nil; {
		bytes := v.Allocated
		if v.Format == "qcow2" {
			if bytes, err = h.MeasureCopy(ctx, pool, v.Name); err != nil {
				return 0, err
			}
		}
		sum += bytes
		file := v.BackingPath
		if seen[file] || !path.IsAbs(file) || strings.HasPrefix(file, "/dev/") {
			break
		}
		if seen[file] = true; path.Dir(file) != path.Clean(pool.Path) { // An adopted disk stands on any file.
			pool, _ = splitPoolPath(file)
		}
		if h, err = open(pool); err == nil {
			v, err = h.GetVolume(ctx, pool, path.Base(file))
		}
		if err != nil && !isUnanswered(err) {
			return sum, nil
		}
	}
	return sum, err
}

// checkRoomForCopies fails if QEMU's copies of the disks don't fit into a pool of the instance's host.
func (r *Runner) checkRoomForCopies(ctx context.Context, into hypervisor.Pool, disks []state.Disk) error {
	needed, free, err := r.measureRoomBeside(ctx, place{host: r.inst.Host, pool: into}, disks, 0)
	if err != nil || needed <= free {
		return err
	}
	return fmt.Errorf("%w: %w: a full copy of what %s has takes up to %d MiB, pool %s on %s has %d left",
		ErrInvalid, hypervisor.ErrNoSpace, r.inst.Address, needed/mib, into.Path, r.hostName(r.inst.Host), free/mib)
}

// checkRoomToMove fails if disks don't fit into the pool of at. Those of a running guest and those with a backing file
// are copied by QEMU, and the others byte for byte.
func (r *Runner) checkRoomToMove(ctx context.Context, at place, disks []state.Disk, power hypervisor.Power) error {
	var verbatim int64
	var merged []state.Disk
	for _, d := range disks {
		v, err := r.describeDisk(ctx, r.placeOf(r.inst.Host, d), d)
		if err != nil {
			return err
		}
		if power.Active() || v.BackingPath != "" {
			merged = append(merged, d)
		} else {
			verbatim += v.Allocated
		}
	}
	needed, free, err := r.measureRoomBeside(ctx, at, merged, verbatim)
	if err != nil || needed <= free {
		return err
	}
	return fmt.Errorf("%w: the disks of %s take %d MiB, and %s on %s has %d left", hypervisor.ErrNoSpace,
		r.inst.Address, needed/mib, at.pool.Path, r.hostName(at.host), free/mib)
}

// measureRoomBeside returns the bytes that QEMU's copies of disks need together with other files, and those that the
// pool of at has free.
func (r *Runner) measureRoomBeside(
	ctx context.Context, at place, disks []state.Disk, other int64,
) (needed, free int64, err error) {
	h, err := r.claimedHost(ctx, at.host)
	if err != nil {
		return 0, 0, err
	}
	pool, err := h.EnsurePool(ctx, at.pool)
	if err != nil {
		return 0, 0, err
	}
	open := func(p hypervisor.Pool) (hypervisor.Host, error) { return r.storageHostFor(ctx, r.inst.Host, p) }
	needed, err = CopyBytes(ctx, open, r.inst, disks, pool.Available-other)
	return needed + other, pool.Available, err
}
