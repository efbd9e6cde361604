package operation

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/reconcile/backup"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// loadDisk makes a volume from the files of a chain, which pass through the controller.
func (r *Runner) loadDisk(ctx context.Context, chain []*state.Backup, one state.Replacement, to content) error {
	layers, err := layersOf(chain, one.From)
	if err != nil {
		return err
	}
	h, err := r.storageHostFor(ctx, to.Host, to.Pool)
	if err != nil {
		return err
	}
	size := one.From.Bytes
	if !disk.TraitsOf(to.Pool).Grows {
		size = max(size, one.To.Bytes)
	}
	if err = r.createEmpty(ctx, to.Ref, to.format, size); err == nil {
		err = r.loadLayers(ctx, h, layers, to)
	}
	if err == nil && one.To.Bytes > size {
		err = to.Grow(ctx, h, one.To.Bytes)
	}
	return r.explainLoad(ctx, err)
}

func (r *Runner) loadLayers(ctx context.Context, h hypervisor.Host, layers []layer, to content) error {
	if r.op.Backup.Snapshot == nil && r.env.Record.State().Level >= state.LevelRealSize {
		err := r.streamLayers(ctx, h, layers, to)
		if !errors.Is(err, hypervisor.ErrUnsupported) {
			return err
		}
		r.warn("the restore takes room for the backup's files on the host: " + err.Error())
	}
	return r.mergeLayers(ctx, h, layers, to.Ref)
}

// streamLayers writes the data of layers straight into a new volume.
func (r *Runner) streamLayers(ctx context.Context, h hypervisor.Host, layers []layer, to content) (err error) {
	load := hypervisor.LoadRequest{To: hypervisor.Content{Path: to.Path(), Format: to.format}}
	name, total := layers[0].Disks[layers[0].n].Name, int64(0)
	progress := r.transferProgress("restoring " + name)
	for _, l := range layers {
		before := total
		read, err := r.openLayer(ctx, l, func(done, _ int64) { progress(before+done, total) })
		if err != nil {
			return err
		}
		load.Copies, total = append(load.Copies, read), total+l.Disks[l.n].FileBytes
	}
	load.Room, err = r.findScarceRoom(ctx, h, to.Pool, layers)
	if err != nil {
		return err
	}
	if err := r.commitConversion(ctx, to.Ref); err != nil {
		return err
	}
	err = to.Load(ctx, h, load, r.transferProgress("zeroing the rest of "+name))
	if errors.Is(err, hypervisor.ErrNoSpace) && load.Room > 0 {
		return fmt.Errorf("%w, and pool %s has %d MiB left", err, to.Pool.Path, load.Room/mib)
	}
	return err
}

// findScarceRoom returns the bytes that a pool has for the data of layers, or 0 if that fits for sure. Their lengths
// don't tell how far they overlap, and a pool that runs full stops its other guests.
func (r *Runner) findScarceRoom(
	ctx context.Context, h hypervisor.Host, pool hypervisor.Pool, layers []layer,
) (int64, error) {
	info, err := h.EnsurePool(ctx, pool)
	if err != nil || info.Capacity == 0 || !disk.TraitsOf(pool).Thin {
		return 0, err
	}
	room, most := r.roomForData(pool, info.Available-info.Available/100), int64(0) // The rest is for tables.
	for _, l := range layers {
		d := l.Disks[l.n]
		if most += d.FileBytes; most > d.Bytes || d.IsPlain() { // A plain file has compressed clusters.
			most = d.Bytes
		}
	}
	if most <= room {
		return 0, nil
	}
	return max(room, 1), nil
}

// roomForData returns how much data fits into the free bytes of a pool. Ceph counts each replica.
func (r *Runner) roomForData(pool hypervisor.Pool, free int64) int64 {
	if ceph := r.desired.Spec.CephOf(pool.Path); ceph != nil {
		return int64(float64(free) / ceph.Copies())
	}
	return free
}

// damagedLayer is the error of a file of a backup that is missing or corrupt.
type damagedLayer struct {
	error
	of *state.Backup
}

func (e damagedLayer) Unwrap() error { return e.error }

// openLayer returns the reader of a file of a backup.
func (r *Runner) openLayer(ctx context.Context, l layer, progress Progress) (hypervisor.StoredCopy, error) {
	d := l.Disks[l.n]
	store, err := r.openStore(ctx, l.StoreNear(r.op.Backup.Store), false)
	return func(ctx context.Context, use func(io.Reader) error) error {
		err := backup.LoadDisk(ctx, store, backup.FileOf(l.Backup, l.n), d, func(content io.Reader) error {
			var shown int64
			return use(io.TeeReader(content, &progressWriter{total: d.FileBytes, progress: func(done, total int64) {
				if (done >= shown+4*mib || done == total) && ctx.Err() == nil {
					progress(done, total)
					shown = done
				}
			}}))
		})
		if errors.Is(err, backup.ErrDamaged) {
			return damagedLayer{err, l.Backup}
		}
		return err
	}, err
}

// explainLoad completes the error of loadDisk, which may be nil. Damage in a backup's recorded store is noted, so that
// the next restore chooses another backup.
func (r *Runner) explainLoad(ctx context.Context, err error) error {
	if damaged, ok := errors.AsType[damagedLayer](err); ok {
		where := damaged.of.StoreNear(r.op.Backup.Store)
		if where.Same(damaged.of.Store) {
			err = errors.Join(err, r.noteDamage(ctx, damaged.of.ID, damaged.error))
		}
		return fmt.Errorf("%w: in %s: %w", ErrInvalid, where, err)
	}
	if errors.Is(err, hypervisor.ErrNoSpace) && !errors.Is(err, ErrInvalid) {
		return fmt.Errorf("%w: %w; a restore keeps the old disks, so free some room: %s shows what can go",
			ErrInvalid, err, advise.Command("trash list"))
	}
	return err
}
