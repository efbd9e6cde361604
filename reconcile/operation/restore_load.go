package operation

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/backup"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// loadDisk makes a volume from the files of a chain, which pass through the controller.
func (r *Runner) loadDisk(ctx context.Context, chain []*state.Backup, one state.Replacement, to content) error {
	at := to.Ref
	layers, err := layersOf(chain, one.From)
	if err != nil {
		return err
	}
	h, err := r.storageHostFor(ctx, at.Host, at.Pool)
	if err != nil {
		return err
	}
	if err := checkRoomForLayers(ctx, h, at, layers); err != nil {
		return err
	}
	if len(layers) == 1 && areFiles(at.Pool) {
		err = r.uploadLayer(ctx, h, layers[0], at)
	} else {
		err = r.mergeLayers(ctx, h, layers, to, one.To.Bytes)
	}
	if err == nil && one.To.Bytes > one.From.Bytes {
		err = at.Grow(ctx, h, one.To.Bytes)
	}
	return err
}

func checkRoomForLayers(ctx context.Context, h hypervisor.Host, at disk.Ref, layers []layer) error {
	pool := layerRef(at, 0).Pool
	var needed int64
	for _, l := range layers {
		needed += l.Disks[l.n].FileBytes
	}
	if len(layers) > 1 && pool == at.Pool {
		needed += min(needed, layers[0].Disks[layers[0].n].Bytes)
	}
	info, err := h.EnsurePool(ctx, pool)
	if err == nil && needed > info.Available {
		err = fmt.Errorf("%w: %w: restoring it takes up to %d MiB, pool %s has %d left",
			ErrInvalid, hypervisor.ErrNoSpace, needed/mib, pool.Path, info.Available/mib)
	}
	return err
}

// mergeLayers creates a volume from layers. One that can't grow afterwards gets its final size at once.
func (r *Runner) mergeLayers(ctx context.Context, h hypervisor.Host, layers []layer, to content, final int64) error {
	at, size := to.Ref, layers[0].Disks[layers[0].n].Bytes
	if !disk.TraitsOf(at.Pool).Grows {
		size = max(size, final)
	}
	var files []string
	for n, l := range layers {
		if err := r.uploadLayer(ctx, h, l, layerRef(at, n)); err != nil {
			return err
		}
		files = append(files, layerRef(at, n).Path())
	}
	if err := r.createEmpty(ctx, at, to.format, size); err != nil {
		return err
	}
	err := h.MergeCopies(ctx, r.inst.UUID, files, at.Path(), func(now hypervisor.JobProgress) {
		r.reportBytes("merging", now)
	})
	for n := 0; n < len(layers) && err == nil; n++ {
		err = r.deleteFile(ctx, layerRef(at, n))
	}
	return err
}

// uploadLayer decompresses a file of a backup into a new volume. Damage in its recorded store is noted, so that the
// next restore chooses another backup.
func (r *Runner) uploadLayer(ctx context.Context, h hypervisor.Host, l layer, at disk.Ref) error {
	d := l.Disks[l.n]
	if err := r.createEmpty(ctx, at, disk.CopyFormat, d.Bytes); err != nil {
		return err
	}
	if s := r.op.Backup.Snapshot; s != nil {
		return r.uploadSnapshot(ctx, h, s, s.AllParts()[l.n], at)
	}
	where := l.StoreNear(r.op.Backup.Store)
	store, err := r.openStore(ctx, where, false)
	if err != nil {
		return err
	}
	progress := r.transferProgress("restoring " + d.Name)
	err = backup.LoadDisk(ctx, store, backup.DiskFile(l.ID, l.n), d, func(content io.Reader) error {
		return at.Upload(ctx, h, content, d.FileBytes, func(n int64) { progress(n, d.FileBytes) })
	})
	if !errors.Is(err, backup.ErrDamaged) {
		return err
	}
	if where.Same(l.Store) {
		err = errors.Join(err, r.noteDamage(ctx, l.ID, err))
	}
	return fmt.Errorf("%w: in %s: %w", ErrInvalid, where, err)
}
