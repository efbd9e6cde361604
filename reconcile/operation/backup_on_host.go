package operation

import (
	"context"
	"fmt"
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

// staysOnHost reports whether the instance's host writes the backup by itself, as plain files.
func (r *Runner) staysOnHost() bool {
	return isOpenToHosts(r.op.Backup.Store)
}

// isOpenToHosts reports whether a host can open the files of a store.
func isOpenToHosts(where state.BackupStore) bool { return where.InPool() && where.Key == "" }

// hostStore is the store of a pool, whose host computes checksums.
type hostStore struct {
	backup.Store
	r    *Runner
	pool disk.Ref // without a name
}

// Checksum implements backup.Checksummer.
func (s hostStore) Checksum(ctx context.Context, name string) (hypervisor.FileSum, error) {
	return s.r.transfers().Checksum(ctx, s.pool.Sibling(name))
}

// packScratch has the host compress the temporary files of the disks without parts into the files of the backup.
func (r *Runner) packScratch(ctx context.Context, b *state.Backup, token string) error {
	if err := r.commitStep(ctx, journal.StepPacking+b.ID); err != nil {
		return err
	}
	for n := range b.Disks {
		d, from := &b.Disks[n], r.journal().ScratchRef(token, n)
		if len(d.Parts) > 0 {
			continue
		}
		p, err := r.packPart(ctx, b, n, from, state.DiskStem(b.ID, n), !d.Incremental)
		if b.SetParts(n, []state.BackupPart{p}); err == nil {
			err = r.deleteFile(ctx, from) // The next disk may need its room.
		}
		if err != nil {
			return fmt.Errorf("disk %s: %w", d.Name, err)
		}
	}
	return r.commitStep(ctx, journal.StepPacked+b.ID)
}

// packPart makes and verifies the plain file with a stem, from a temporary copy of the n-th disk or of some of it.
func (r *Runner) packPart(
	ctx context.Context, b *state.Backup, n int, from disk.Ref, stem string, isFull bool,
) (p state.BackupPart, err error) {
	d, to := b.Disks[n], r.journal().PlainRef(b.ID, stem)
	if err = r.createEmpty(ctx, to, disk.CopyFormat, d.Bytes); err == nil {
		err = r.packFile(ctx, from, to, d, isFull)
	}
	if err != nil {
		return p, err
	}
	read, err := r.verifyCopy(ctx, to, state.Disk{Role: d.Name, Bytes: d.Bytes}, transfer.Pieces)
	return state.BackupPart{Stem: stem, End: d.Bytes, Digest: read.Digest, FileBytes: read.FileBytes, StoredBytes: read.FileBytes}, err
}

// packFile compresses one file. Nobody knows beforehand how long the result is, and guests may write to the same file
// system. So the pool is watched, and the copy ends before it is full.
func (r *Runner) packFile(ctx context.Context, from, to disk.Ref, d state.BackupDisk, isFull bool) error {
	h, err := r.storageHostFor(ctx, to.Host, to.Pool)
	if err != nil {
		return err
	}
	room, err := r.base.MeasureRoom(ctx, h, r.inst.Host, to.Pool, hostwork.ForBackup)
	if err != nil {
		return err
	}
	room.Reserve = min(room.Reserve, room.Free/4)
	return r.whileRoomLasts(ctx, h, []hostwork.Room{room}, false, func(ctx context.Context) error {
		return r.transfers().Compress(ctx, from, to, d.Name, d.Bytes, isFull)
	})
}

// saveDisks puts the disks into the store, verifies their files, and completes b.
func (r *Runner) saveDisks(ctx context.Context, store backup.Store, b, parent *state.Backup, token string) error {
	w := r.newPartWriter(store, b, parent)
	defer w.dropEarlier()
	if err := w.walkDisks(ctx, token); err != nil {
		return err
	}
	route, rooms, err := r.findBackupRoute(ctx, w)
	if err != nil {
		return err
	} else if route == routeStream {
		return r.streamBackup(ctx, w, token)
	}
	if err = r.copyToScratch(ctx, rooms, w, token); err == nil {
		err = w.packLastParts(ctx, token)
	}
	if err == nil {
		err = r.releaseGuest(ctx, b)
	}
	if err != nil {
		return err
	}
	return r.packScratch(ctx, b, token)
}

// copyToScratch copies the disks into new temporary files, and notes in b how. It ends before one of the rooms is full.
func (r *Runner) copyToScratch(ctx context.Context, rooms []hostwork.Room, w *partWriter, token string) error {
	b, parent := w.b, w.parent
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
		for n := 0; n < len(w.disks) && err == nil; n++ {
			if w.disks[n].AsOf == "" {
				continue
			} else if !done.Incremental[n] {
				err = fmt.Errorf("%w: the bitmap of %s was lost during the backup", hypervisor.ErrAborted, b.Disks[n].Name)
			}
			done.Incremental[n] = false // It adds to its own parts.
		}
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
