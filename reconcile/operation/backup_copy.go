package operation

import (
	"context"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/backup"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hostwork"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/operation/journal"
)

// saveDisks puts the disks into the store, verifies their files, and completes b.
func (r *Runner) saveDisks(ctx context.Context, store backup.Store, b, parent *state.Backup, token string) error {
	route, rooms, err := r.findBackupRoute(ctx, b, parent)
	switch {
	case err != nil:
	case route == routeStream:
		err = r.streamBackup(ctx, store, b, parent, token)
	default:
		err = r.copyToScratch(ctx, rooms, b, parent, token)
	}
	if err == nil {
		err = r.releaseGuest(ctx, b)
	}
	if err != nil || route == routeStream {
		return err
	}
	return r.packScratch(ctx, b, token)
}

// copyToScratch copies the disks into new temporary files, and notes in b how. It ends before one of the rooms is full.
func (r *Runner) copyToScratch(
	ctx context.Context, rooms []hostwork.Room, b, parent *state.Backup, token string,
) error {
	h, err := r.claimedHost(ctx, r.inst.Host)
	if err == nil {
		err = r.commitStep(ctx, journal.StepBeside+token)
	}
	if err != nil {
		return err
	}
	copies := make([]hypervisor.DiskCopy, len(b.Disks))
	for n, d := range b.Disks {
		if err := r.createEmpty(ctx, r.journal().ScratchRef(token, n), disk.CopyFormat, d.Bytes); err != nil {
			return err
		}
		copies[n] = r.diskCopy(b, parent, n)
		copies[n].To = r.journal().ScratchRef(token, n).Path()
		if !r.readsSharedStorage() { // The sooner the guest is free, the better.
			copies[n].BytesPerSecond = 0
		}
	}
	progress := func(now hypervisor.JobProgress) { r.reporter().ReportBytes("copying its disks", now) }
	return r.whileRoomLasts(ctx, h, rooms, b.Running, func(ctx context.Context) error {
		b.At = time.Now().UTC()
		done, err := h.BackUpDisks(ctx, r.diskOwner(), copies, hypervisor.MarkPrefix+b.ID, progress)
		if err == nil {
			r.noteCopied(b, parent, done)
		}
		return err
	})
}

// readsSharedStorage reports whether reading the disks takes bandwidth from the network.
func (r *Runner) readsSharedStorage() bool {
	return slices.ContainsFunc(r.backedUpDisks(), func(d state.Disk) bool { return r.inst.PoolOf(d).Shared })
}
