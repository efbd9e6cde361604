package hostwork

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// A host that forbids commits merges a running guest's layer through a second copy of the disk, one disk at a time. A
// full pool would pause its guests.

const forMerging = "the copy through which an overlay is merged under AppArmor: make room there, or stop the guest"

// ForbidsCommits reports whether a host merges layers through a copy.
func ForbidsCommits(ctx context.Context, h hypervisor.Host) (bool, error) {
	info, err := h.HostInfo(hypervisor.WithMaxAge(ctx, time.Minute))
	return err == nil && !info.CanCommit(), err
}

// FindRoomToMerge returns the room in the pool of a disk, with a RoomError if the rest of its data doesn't fit there
// once more.
func (g *Guest) FindRoomToMerge(
	ctx context.Context, h hypervisor.Host, base disk.Ref, copied int64,
) (Room, error) {
	v, err := g.ReadFile(ctx, base)
	if err != nil {
		return Room{}, err
	}
	room, err := g.MeasureRoom(ctx, h, base.Host, base.Pool, forMerging)
	if err != nil {
		return room, err
	}
	return room, room.CheckSpare(v.Allocated - copied)
}

// FindRoomToFill returns the room in the pool of a base, with a RoomError if Layers.FillBase can't begin. A base grows
// by what it lacks of its overlay, which isn't known, so the caller must watch the room.
func (g *Guest) FindRoomToFill(ctx context.Context, h hypervisor.Host, base disk.Ref, forbidsCommits bool) (Room, error) {
	if forbidsCommits {
		return g.FindRoomToMerge(ctx, h, base, 0)
	}
	room, err := g.MeasureRoom(ctx, h, base.Host, base.Pool, "the merge of a deleted snapshot")
	if err != nil {
		return room, err
	}
	return room, room.CheckSpare(0)
}

// commitWhileRoomLasts is hypervisor.Layers.CommitLayer for the guest's domain d, which has the layer.
func (g *Guest) commitWhileRoomLasts(
	ctx context.Context, h hypervisor.Host, at disk.Ref, d *hypervisor.Domain, l state.Layer,
) error {
	commit := func(ctx context.Context) error { return h.CommitLayer(ctx, d.UUID, HostLayer(l), g.reportMerging) }
	if forbids, err := ForbidsCommits(ctx, h); err != nil {
		return err
	} else if !forbids || !d.Power.Active() {
		return commit(ctx)
	}
	top, err := g.ReadFile(ctx, at)
	if err != nil {
		return err
	}
	if top.BackingPath != l.Base { // It has its copy.
		return commit(ctx)
	}
	room, err := g.FindRoomToMerge(ctx, h, at.Sibling(disk.NameOf(l.Base)), top.Allocated)
	if err != nil {
		return err
	}
	err = WhilePoolsLast(ctx, h, []Room{room}, commit)
	if errors.Is(err, hypervisor.ErrNoSpace) { // The merge may have been given up in the middle of its pivot.
		return cmp.Or(h.EndCopy(ctx, d.UUID), err)
	}
	return err
}
