package operation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// A host that forbids commits merges a running guest's layer through a second copy of the disk, one disk at a time. A
// full pool would pause its guests.

const forMerging = "the copy through which a layer is merged under AppArmor: make room there, or stop the guest"

func forbidsCommits(ctx context.Context, h hypervisor.Host) (bool, error) {
	info, err := h.HostInfo(hypervisor.WithMaxAge(ctx, time.Minute))
	return err == nil && !info.CanCommit(), err
}

// checkRoomToMerge fails if the destination couldn't merge the layers of a live move, or the source those of one that
// fails. The plan has asked the same, but a host may have changed since.
func (r *Runner) checkRoomToMerge(ctx context.Context) error {
	var bases []disk.Ref
	for _, d := range r.inst.ReplicatedDisks() {
		bases = append(bases, r.refOf(r.op.From, d.Disk))
	}
	if c := r.copyAtDest(); c != nil {
		for _, d := range c.Disks {
			bases = append(bases, disk.At(r.op.To, d.Pool, d.Base))
		}
	}
	for _, base := range bases {
		h, err := r.host(ctx, base.Host)
		if err != nil {
			return err
		}
		forbids, err := forbidsCommits(ctx, h)
		if forbids {
			_, err = r.findRoomToMerge(ctx, h, base, 0)
		}
		if errors.As(err, new(roomError)) {
			return fmt.Errorf("%w: %w", ErrInvalid, err)
		} else if err != nil {
			return err
		}
	}
	return nil
}

// findRoomToMerge returns the room in the pool of a disk, with a roomError if the rest of its data doesn't fit there
// once more.
func (r *Runner) findRoomToMerge(
	ctx context.Context, h hypervisor.Host, base disk.Ref, copied int64,
) (scratchRoom, error) {
	v, err := r.readFile(ctx, base)
	if err != nil {
		return scratchRoom{}, err
	}
	room, err := r.measureScratchRoom(ctx, h, base.Pool, forMerging)
	room.host = r.hostName(base.Host)
	if err != nil {
		return room, err
	}
	return room, room.checkSpare(v.Allocated - copied)
}

// commitWhileRoomLasts is hypervisor.Layers.CommitLayer for the guest's domain d, which has the layer.
func (r *Runner) commitWhileRoomLasts(
	ctx context.Context, h hypervisor.Host, host spec.Address, d *hypervisor.Domain, l state.Layer,
) error {
	commit := func(ctx context.Context) error { return h.CommitLayer(ctx, d.UUID, hostLayer(l), r.reportMerging) }
	if forbids, err := forbidsCommits(ctx, h); err != nil {
		return err
	} else if !forbids || !d.Power.Active() {
		return commit(ctx)
	}
	top, err := r.readFile(ctx, disk.FileAt(host, l.Top))
	if err != nil {
		return err
	}
	if top.BackingPath != l.Base { // It has its copy.
		return commit(ctx)
	}
	room, err := r.findRoomToMerge(ctx, h, disk.FileAt(host, l.Base), top.Allocated)
	if err != nil {
		return err
	}
	err = whilePoolsLast(ctx, h, []scratchRoom{room}, commit)
	if errors.Is(err, hypervisor.ErrNoSpace) { // The merge may have been given up in the middle of its pivot.
		return cmp.Or(h.EndCopy(ctx, d.UUID), err)
	}
	return err
}
