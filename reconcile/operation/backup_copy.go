package operation

import (
	"context"
	"io"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/backup"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hostwork"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/operation/journal"
	"github.com/novaplan/novaplan/reconcile/transfer"
)

// saveDisks puts the disks into the store, verifies their files, and completes b.
func (r *Runner) saveDisks(ctx context.Context, store backup.Store, b, parent *state.Backup, token string) error {
	route, err := r.readDisks(ctx, store, b, parent, token)
	if err == nil {
		err = r.releaseGuest(ctx, b)
	}
	if err != nil {
		return err
	}
	return r.storeDisks(ctx, route, store, b, token)
}

// readDisks is the part of a backup that needs the guest. It returns the route that the backup has taken.
func (r *Runner) readDisks(
	ctx context.Context, store backup.Store, b, parent *state.Backup, token string,
) (backupRoute, error) {
	route, rooms, err := r.findBackupRoute(ctx, b, parent)
	switch {
	case err != nil:
	case route == routeStream:
		err = r.streamBackup(ctx, store, b, parent, token)
	default:
		err = r.copyToScratch(ctx, route, rooms, b, parent, token)
	}
	return route, err
}

// storeDisks is the rest of saveDisks. It needs only the host and the temporary files.
func (r *Runner) storeDisks(
	ctx context.Context, route backupRoute, store backup.Store, b *state.Backup, token string,
) error {
	switch route {
	case routeBeside, routeInPool:
		return r.packScratch(ctx, b, token)
	case routeDownload:
		return r.saveScratch(ctx, store, b, token)
	}
	return nil
}

// copyToScratch copies the disks into new temporary files, and notes in b how. It ends before one of the rooms is full.
func (r *Runner) copyToScratch(
	ctx context.Context, route backupRoute, rooms []hostwork.Room, b, parent *state.Backup, token string,
) error {
	h, err := r.claimedHost(ctx, r.inst.Host)
	if err == nil && route == routeBeside {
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
		if route == routeBeside && !r.readsSharedStorage() { // The sooner the guest is free, the better.
			copies[n].BytesPerSecond = 0
		}
	}
	progress := func(now hypervisor.JobProgress) { r.reporter().ReportBytes("copying its disks", now) }
	return r.whileRoomLasts(ctx, h, rooms, route == routeBeside && b.Running, func(ctx context.Context) error {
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

// saveScratch compresses the temporary files into the store.
func (r *Runner) saveScratch(ctx context.Context, store backup.Store, b *state.Backup, token string) error {
	h, err := r.storageHostFor(ctx, r.inst.Host, r.journal().ScratchPool())
	if err != nil {
		return err
	}
	store = r.tender().Verifying(store, b)
	for n := range b.Disks {
		d, progress := &b.Disks[n], r.reporter().TransferProgress("compressing "+b.Disks[n].Name)
		err := backup.SaveDisk(ctx, store, backup.DiskFile(b.ID, n), d, func(w io.Writer) error {
			_, err := transfer.Download(ctx, h, r.journal().ScratchRef(token, n), w, progress)
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}
