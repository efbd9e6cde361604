package operation

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hostwork"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/timed"
	"github.com/novaplan/novaplan/reconcile/operation/journal"
)

// streamBackup compresses the disks into the store as they arrive, and completes b. It reads the last file back once the
// host has let the disks go.
func (r *Runner) streamBackup(ctx context.Context, parts *partWriter, token string) error {
	b, parent := parts.b, parts.parent
	_, err := timed.UntilAborted(ctx, func(ctx context.Context) (struct{}, error) {
		ctx, cancel := context.WithCancel(ctx)
		defer func() { cancel(); _ = parts.readBack.Wait() }()
		err := r.streamDisks(ctx, b, parent, token, parts)
		if err == nil {
			err = r.releaseGuest(ctx, b)
		}
		if err == nil {
			err = parts.finish(ctx)
		}
		return struct{}{}, err
	})
	return err
}

// streamStep returns the prefix of the step that says how the disks are streamed.
func (r *Runner) streamStep(b *state.Backup) string {
	// Snapshots of only some disks would need a pause of the guest to have the instant of the others.
	if !b.Running || slices.ContainsFunc(r.journal().Subject().BackedUpDisks(), func(d state.NamedDisk) bool {
		traits := disk.TraitsOf(r.refOf(r.inst.Host, d.Disk).Pool)
		return !traits.InstantSnapshots || d.Format != traits.Format
	}) {
		return journal.StepStream
	}
	return journal.StepStreamSnapshots
}

// streamDisks passes the files of each disk to parts, and notes in b how they were copied.
func (r *Runner) streamDisks(ctx context.Context, b, parent *state.Backup, token string, parts *partWriter) error {
	if err := r.commitStep(ctx, r.streamStep(b)+token); err != nil {
		return err
	}
	h, err := r.claimedHost(ctx, r.inst.Host)
	if err != nil {
		return err
	}
	streams, rooms := make([]hypervisor.DiskStream, len(b.Disks)), map[hypervisor.Pool]hostwork.Room{}
	holdsGuest := b.Running && r.streamStep(b) == journal.StepStream
	var total float64
	for _, d := range b.Disks {
		total += float64(d.Bytes)
	}
	for n, d := range b.Disks {
		scratch, snapshot := r.journal().StreamRefs(token, n)
		if err := r.createEmpty(ctx, scratch, disk.CopyFormat, d.Bytes); err != nil {
			return err
		}
		room, err := r.base.MeasureRoom(ctx, h, r.inst.Host, scratch.Pool, forOverwritten)
		if err != nil {
			return err
		}
		if holdsGuest && disk.PoolPathOf(d.Path) != scratch.Pool.Path { // Nothing shows that QEMU can write there.
			room.Reserve = max(room.Reserve, room.ForRoot)
		}
		rooms[scratch.Pool] = room
		s := hypervisor.DiskStream{DiskCopy: r.diskCopy(b, parent, n), Bytes: d.Bytes}
		s.Scanned = func(offset int64) { r.reporter().TransferProgress("scanning "+d.Name)(offset, d.Bytes) }
		// Half of the room is shared by size, and half evenly.
		s.To, s.Room = scratch.Path(), room.Share((float64(d.Bytes)/total+1/float64(len(b.Disks)))/2)
		streams[n] = s
		if snapshot.Name != "" {
			streams[n].Snapshot = snapshot.Path()
		}
	}
	if _, known := rooms[r.journal().ScratchPool()]; b.Store.InPool() && !known {
		store := disk.HostPool(b.Store.Subpool())
		rooms[r.journal().ScratchPool()], err = r.base.MeasureRoom(ctx, h, r.inst.Host, store, hostwork.ForBackup)
		if err != nil {
			return err
		}
	}
	if holdsGuest {
		r.guest().WarnIfCramped(ctx, slices.Collect(maps.Values(rooms)), r.backedUpDisks())
	}
	return r.whileRoomLasts(ctx, h, slices.Collect(maps.Values(rooms)), holdsGuest, func(ctx context.Context) error {
		for n := range streams {
			parts.attach(ctx, n, &streams[n])
		}
		b.At = time.Now().UTC()
		done, err := h.StreamDisks(ctx, r.diskOwner(), streams, hypervisor.MarkPrefix+b.ID)
		if err == nil {
			done.Incremental = parts.copied()
			r.noteCopied(b, parent, done)
		}
		return err
	})
}
