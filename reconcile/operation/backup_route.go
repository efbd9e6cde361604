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
// waits until the old block is in a temporary file. From LevelDrift on, that file is therefore never in the store,
// unless the disk is there too. The same holds for a guest that is off, which can't start while its disks are read.
type backupRoute int

const (
	// routeStream has the controller read the disks, and compress them into the store.
	routeStream backupRoute = iota
	// routeBeside has the host copy the disks into temporary files beside them, and compress those into the pool.
	routeBeside
	// routeInPool is routeBeside with the temporary files in the store's pool.
	routeInPool
	// routeDownload has the host copy the disks into temporary files, which the controller compresses.
	routeDownload
)

// backupFacts are all that the choice of a route depends on.
type backupFacts struct {
	level       uint32
	openToHosts bool // a host can write the store's files
	fitsBeside  bool // there is surely room for the copies beside the disks
}

// chooseBackupRoute returns the route of a backup, and the reason if it is a detour.
func chooseBackupRoute(f backupFacts) (backupRoute, transfer.Detour) {
	switch {
	case f.level < state.LevelRealSize:
		return routeDownload, ""
	case !f.openToHosts:
		return routeStream, ""
	case f.level < state.LevelDrift:
		return routeInPool, ""
	case f.fitsBeside:
		return routeBeside, ""
	}
	return routeStream, hostwork.NoRoomBeside
}

// findBackupRoute checks the room for a backup, and returns its route and the pools to watch while the host copies.
func (r *Runner) findBackupRoute(ctx context.Context, b, parent *state.Backup) (backupRoute, []hostwork.Room, error) {
	facts := backupFacts{
		level: r.env.Record.State().Level, openToHosts: isOpenToHosts(r.op.Backup.Store), fitsBeside: true,
	}
	var rooms []hostwork.Room
	var err error
	if hoped, _ := chooseBackupRoute(facts); hoped == routeBeside {
		rooms, facts.fitsBeside, err = r.roomBesideDisks(ctx, b, parent)
		if err != nil {
			return 0, nil, err
		}
	}
	route, detour := chooseBackupRoute(facts)
	switch {
	case route == routeDownload:
		err = r.checkRoomForCopies(ctx, r.journal().ScratchPool(), r.backedUpDisks())
	case route == routeInPool:
		rooms, err = r.roomInPool(ctx, parent != nil)
	case facts.openToHosts:
		err = r.checkRoomInPool(ctx, parent != nil)
	}
	if err == nil && detour != "" {
		r.warn(detour.Warning("the backup of " + string(r.op.Subject())))
	}
	return route, rooms, err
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
	if parent != nil && r.streamStep(b) != journal.StepStreamSnapshots {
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
