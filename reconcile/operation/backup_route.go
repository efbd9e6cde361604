package operation

import (
	"context"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hostwork"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/operation/journal"
	"github.com/novaplan/novaplan/reconcile/transfer"
)

// backupRoute is the way that the data of a backup takes. While a running guest's disks are read, each of its writes
// waits until the old block is in a temporary file. That file is therefore never in the store, unless the disk is there
// too. The same holds for a guest that is off, which can't start while its disks are read.
type backupRoute int

const (
	// routeStream has the controller read the disks, and compress them into the store.
	routeStream backupRoute = iota
	// routeBeside has the host copy the disks into temporary files beside them, and compress those into the pool.
	routeBeside
)

// findBackupRoute checks the room for a backup, and returns its route and the pools to watch while the host copies.
func (r *Runner) findBackupRoute(ctx context.Context, w *partWriter) (backupRoute, []hostwork.Room, error) {
	b, parent := w.b, w.parent
	isStreamed := func(d state.UnfinishedDisk) bool { return d.AsOf != "" && r.walked[d.Disk.Path] == "" }
	if !r.staysOnHost() || slices.ContainsFunc(w.disks, isStreamed) {
		return routeStream, nil, nil
	}
	rooms, fits, err := r.roomBesideDisks(ctx, b, parent)
	if err == nil {
		err = r.checkRoomInPool(ctx, parent != nil || len(r.walked) > 0)
	}
	if err != nil || fits {
		return routeBeside, rooms, err
	}
	r.warn(hostwork.NoRoomBeside.Warning("the backup of " + string(r.op.Subject())))
	return routeStream, nil, nil
}

// roomBesideDisks returns the room in the pools of routeBeside, and whether the copies fit there.
func (r *Runner) roomBesideDisks(ctx context.Context, b, parent *state.Backup) ([]hostwork.Room, bool, error) {
	h, err := r.claimedHost(ctx, r.inst.Host)
	if err != nil {
		return nil, false, err
	}
	var rooms []hostwork.Room
	for n := range b.Disks {
		pool := r.journal().BesideRef("", n).Pool
		if slices.ContainsFunc(rooms, func(known hostwork.Room) bool { return known.Pool == pool }) {
			continue
		}
		room, err := r.base.MeasureRoom(ctx, h, r.inst.Host, pool, forCopies)
		if err != nil {
			return nil, false, err
		}
		if fits, err := r.copiesFit(ctx, h, room, b, parent); err != nil || !fits {
			return nil, false, err
		}
		rooms = append(rooms, room)
	}
	return rooms, true, nil
}

// copiesFit reports whether a pool can spare the room for the copies that routeBeside puts there. It measures the disks
// only if their sizes don't tell.
func (r *Runner) copiesFit(
	ctx context.Context, h hypervisor.Host, room hostwork.Room, b, parent *state.Backup,
) (fits bool, err error) {
	left, sizes := room.Free-max(room.Reserve, room.ForRoot), int64(0)
	var disks []state.Disk
	var copies []hypervisor.DiskCopy
	for n, d := range r.backedUpDisks() {
		if r.journal().BesideRef("", n).Pool == room.Pool {
			disks, copies = append(disks, d), append(copies, r.diskCopy(b, parent, n))
			sizes += b.Disks[n].Bytes
			left -= b.Disks[n].Bytes/4096 + mib // for the tables of the qcow2 file
		}
	}
	if sizes <= left || left < 0 {
		return left >= 0, nil
	}
	var changes map[string]int64
	// The increment of a raw disk leaves a job that goes on saving old blocks if the controller dies. So does a stream,
	// unless it reads snapshots. That one is the safer way then.
	if (parent != nil || len(r.walked) > 0) && r.streamStep(b) != journal.StepStreamSnapshots {
		if changes, err = h.MeasureChanges(ctx, r.diskOwner(), copies); err != nil {
			return false, err
		}
	}
	disks = slices.DeleteFunc(disks, func(d state.Disk) bool {
		bytes, incremental := changes[d.Path]
		left -= bytes
		return incremental
	})
	open := func(p hypervisor.Pool) (hypervisor.Host, error) { return r.storageHostFor(ctx, r.inst.Host, p) }
	full, err := transfer.CopyBytes(ctx, open, r.inst, disks, left)
	return full <= left, err
}

// backedUpDisks returns the disks of the backup's subject.
func (r *Runner) backedUpDisks() (disks []state.Disk) {
	for _, d := range r.journal().Subject().BackedUpDisks() {
		disks = append(disks, d.Disk)
	}
	return disks
}
