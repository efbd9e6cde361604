package operation

import (
	"context"
	"io"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/backup"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/transfer"
)

// saveDisks puts the disks into the store, verifies their files, and completes b.
func (r *Runner) saveDisks(ctx context.Context, store backup.Store, b, parent *state.Backup, token string) error {
	if r.streamsBackup() {
		return r.streamBackup(ctx, store, b, parent, token)
	}
	if err := r.copyToScratch(ctx, b, parent, token); err != nil {
		return err
	}
	if r.staysOnHost() {
		return r.packScratch(ctx, b, token)
	}
	return r.saveScratch(ctx, store, b, token)
}

// copyToScratch copies the disks into new temporary files, and notes in b how.
func (r *Runner) copyToScratch(ctx context.Context, b, parent *state.Backup, token string) error {
	h, err := r.storageHostFor(ctx, r.inst.Host, r.journal().ScratchPool())
	if err != nil {
		return err
	}
	rooms, err := r.roomForScratch(ctx, h, parent != nil)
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
	}
	progress := func(now hypervisor.JobProgress) { r.reportBytes("copying its disks", now) }
	return r.whileRoomLasts(ctx, h, rooms, false, func(ctx context.Context) error { // A full pool ends this job.
		b.At = time.Now().UTC()
		done, err := h.BackUpDisks(ctx, r.inst.UUID, copies, hypervisor.MarkPrefix+b.ID, progress)
		if err == nil {
			r.noteCopied(b, parent, done)
		}
		return err
	})
}

// saveScratch compresses the temporary files into the store.
func (r *Runner) saveScratch(ctx context.Context, store backup.Store, b *state.Backup, token string) error {
	h, err := r.storageHostFor(ctx, r.inst.Host, r.journal().ScratchPool())
	if err != nil {
		return err
	}
	store = r.tender().Verifying(store, b)
	for n := range b.Disks {
		d, progress := &b.Disks[n], r.transferProgress("compressing "+b.Disks[n].Name)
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
