package operation

import (
	"context"
	"errors"
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/backup"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/operation/journal"
)

// staysOnHost reports whether the instance's host writes the backup by itself, as plain files.
func (r *Runner) staysOnHost() bool {
	return isOpenToHosts(r.op.Backup.Store) && r.env.Record.State().Level >= state.LevelRealSize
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
	return s.r.checksumFile(ctx, s.pool.Sibling(name))
}

// packScratch has the host compress the temporary files into the files of the backup, which lie beside them.
func (r *Runner) packScratch(ctx context.Context, b *state.Backup, token string) error {
	if err := r.commitStep(ctx, journal.StepPacking+b.ID); err != nil {
		return err
	}
	for n := range b.Disks {
		d, from := &b.Disks[n], r.journal().ScratchRef(token, n)
		to := from.Sibling(backup.PlainFile(b.ID, n))
		err := r.createEmpty(ctx, to, disk.CopyFormat, d.Bytes)
		if err == nil {
			err = r.packFile(ctx, from, to, d)
		}
		if err == nil {
			err = r.describeFile(ctx, to, d)
		}
		if err == nil {
			err = r.deleteFile(ctx, from) // The next disk may need its room.
		}
		if err != nil {
			return fmt.Errorf("disk %s: %w", d.Name, err)
		}
	}
	return r.commitStep(ctx, journal.StepPacked+b.ID)
}

// packFile compresses one file. Nobody knows beforehand how long the result is, and guests may write to the same file
// system. So the pool is watched, and the copy ends before it is full.
func (r *Runner) packFile(ctx context.Context, from, to disk.Ref, d *state.BackupDisk) error {
	h, err := r.storageHostFor(ctx, to.Host, to.Pool)
	if err != nil {
		return err
	}
	room, err := r.measureScratchRoom(ctx, h, to.Pool, forBackup)
	if err != nil {
		return err
	}
	room.reserve = min(room.reserve, room.free/4)
	c := hypervisor.VolumeCopy{
		From: hypervisor.Content{Path: from.Path(), Format: disk.CopyFormat}, Bytes: d.Bytes,
		To:       hypervisor.Content{Path: to.Path(), Format: disk.CopyFormat},
		Compress: true, Full: !d.Incremental, BytesPerSecond: r.backupBandwidth(),
	}
	return r.whileRoomLasts(ctx, h, []scratchRoom{room}, false, func(ctx context.Context) error {
		return h.CopyVolume(ctx, r.inst.UUID, c, r.copyProgress("compressing", d.Name))
	})
}

// layersOnHost returns the files of layers if the hosts can make a volume of them by themselves, and otherwise nil.
// They can't if they would need the room for those files on a host's own disk.
func (r *Runner) layersOnHost(layers []layer, to disk.Ref) (files []disk.Ref) {
	for _, l := range layers {
		where := l.StoreNear(r.op.Backup.Store)
		at := nearTo(disk.At(where.Host, where.Pool, backup.PlainFile(l.ID, l.n)), to)
		if !l.Disks[l.n].IsPlain() || !isOpenToHosts(where) || areApart(at, to) && !disk.AreFiles(to.Pool) ||
			len(files) > 0 && files[0].Sibling(at.Name) != at {
			return nil
		}
		files = append(files, at)
	}
	return files
}

// restoreLayers checks the result of layersOnHost, and creates a volume of at least bytes from it.
func (r *Runner) restoreLayers(ctx context.Context, layers []layer, files []disk.Ref, to content, bytes int64) error {
	var staged int64
	for _, l := range layers {
		if err := r.checkLayer(ctx, l); err != nil {
			return err
		}
		if areApart(files[0], to.Ref) {
			staged += l.Disks[l.n].FileBytes
		}
	}
	size := layers[0].Disks[layers[0].n].Bytes
	err := r.checkRoomToRestore(ctx, to.Ref, staged+size)
	if errors.Is(err, hypervisor.ErrNoSpace) { // The disk may be far from full.
		var data int64
		if data, err = r.measureLayers(ctx, files); err == nil {
			err = r.checkRoomToRestore(ctx, to.Ref, staged+min(data, size))
		}
	}
	if err != nil {
		return err
	}
	return r.createFilled(ctx, to, size, bytes, func() error { return r.fillFromLayers(ctx, files, size, to) })
}

// checkLayer reads a file of a backup. Damage in its recorded store is noted, so that the next restore chooses another.
func (r *Runner) checkLayer(ctx context.Context, l layer) error {
	where := l.StoreNear(r.op.Backup.Store)
	store, err := r.openStore(ctx, where, false)
	if err == nil {
		err = backup.VerifyDisk(ctx, store, l.Backup, l.n)
	}
	if !errors.Is(err, backup.ErrDamaged) {
		return err
	}
	if where.Same(l.Store) {
		err = errors.Join(err, r.noteDamage(ctx, l.ID, err))
	}
	return fmt.Errorf("%w: in %s: %w", ErrInvalid, where, err)
}

// measureLayers returns the bytes that the data of files in one pool takes without compression.
func (r *Runner) measureLayers(ctx context.Context, files []disk.Ref) (sum int64, err error) {
	h, err := r.storageHostFor(ctx, files[0].Host, files[0].Pool)
	for i := 0; i < len(files) && err == nil; i++ {
		var bytes int64
		bytes, err = h.MeasureCopy(ctx, files[i].Pool, files[i].Name)
		sum += bytes
	}
	return sum, err
}
