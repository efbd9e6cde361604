package operation

import (
	"context"
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/transfer"
)

// checkRoomForCopies fails if QEMU's copies of the disks don't fit into a pool of the instance's host.
func (r *Runner) checkRoomForCopies(ctx context.Context, into hypervisor.Pool, disks []state.Disk) error {
	needed, free, err := r.measureRoomBeside(ctx, disk.Ref{Host: r.inst.Host, Pool: into}, disks, 0)
	if err != nil || needed <= free {
		return err
	}
	return fmt.Errorf("%w: %w: a full copy of what %s has takes up to %d MiB, pool %s on %s has %d left",
		ErrInvalid, hypervisor.ErrNoSpace, r.inst.Address, needed/mib, into.Path, r.hostName(r.inst.Host), free/mib)
}

// checkRoomToMove fails if disks don't fit into the pool of at. Those of a running guest and those with a backing file
// are copied by QEMU, and the others byte for byte.
func (r *Runner) checkRoomToMove(ctx context.Context, at disk.Ref, disks []state.Disk, power hypervisor.Power) error {
	var verbatim int64
	var merged []state.Disk
	for _, d := range disks {
		v, err := r.access().DescribeDisk(ctx, r.refOf(r.inst.Host, d), d)
		if err != nil {
			return err
		}
		if power.Active() || v.BackingPath != "" || !disk.AreFiles(at.Pool, r.refOf(r.inst.Host, d).Pool) {
			merged = append(merged, d)
		} else {
			verbatim += v.Allocated
		}
	}
	needed, free, err := r.measureRoomBeside(ctx, at, merged, verbatim)
	if err != nil || needed <= free {
		return err
	}
	return fmt.Errorf("%w: the disks of %s take %d MiB, and %s on %s has %d MiB left", hypervisor.ErrNoSpace,
		r.inst.Address, needed/mib, at.Pool.Path, r.hostName(at.Host), free/mib)
}

// measureRoomBeside returns the bytes that QEMU's copies of disks need together with other files, and those that the
// pool of at has free.
func (r *Runner) measureRoomBeside(
	ctx context.Context, at disk.Ref, disks []state.Disk, other int64,
) (needed, free int64, err error) {
	h, err := r.claimedHost(ctx, at.Host)
	if err != nil {
		return 0, 0, err
	}
	pool, err := h.EnsurePool(ctx, at.Pool)
	if err != nil {
		return 0, 0, err
	}
	if !disk.TraitsOf(at.Pool).Thin {
		for _, d := range disks {
			other += d.Bytes
		}
		return other, pool.Available, nil
	}
	open := func(p hypervisor.Pool) (hypervisor.Host, error) { return r.storageHostFor(ctx, r.inst.Host, p) }
	free = transfer.RoomForData(r.env.Record.State(), at.Pool, pool)
	needed, err = transfer.CopyBytes(ctx, open, r.inst, disks, free-other)
	return needed + other, free, err
}
