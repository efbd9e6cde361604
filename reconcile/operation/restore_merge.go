package operation

import (
	"context"
	"fmt"
	"io"

	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// mergeLayers fills a new volume from whole files on its host. That takes more room than streamLayers, but no access to
// QEMU's monitor and sockets.
func (r *Runner) mergeLayers(ctx context.Context, h hypervisor.Host, layers []layer, at disk.Ref) error {
	if err := checkRoomForLayers(ctx, h, at, layers); err != nil {
		return err
	}
	if len(layers) == 1 && disk.AreFiles(at.Pool) {
		return r.uploadLayer(ctx, h, layers[0], at)
	}
	var files []string
	for n, l := range layers {
		err := r.createEmpty(ctx, layerRef(at, n), disk.CopyFormat, l.Disks[l.n].Bytes)
		if err == nil {
			err = r.uploadLayer(ctx, h, l, layerRef(at, n))
		}
		if err != nil {
			return err
		}
		files = append(files, layerRef(at, n).Path())
	}
	err := h.CopyVolume(ctx, r.inst.UUID, hypervisor.VolumeCopy{
		From: hypervisor.Content{Path: files[0], Format: disk.CopyFormat}, Below: files[1:],
		To:    hypervisor.Content{Path: at.Path(), Format: disk.TraitsOf(at.Pool).Format},
		Bytes: layers[0].Disks[layers[0].n].Bytes,
	}, r.copyProgress("merging", at.Name))
	for n := 0; n < len(layers) && err == nil; n++ {
		err = r.deleteFile(ctx, layerRef(at, n))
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

// uploadLayer puts a file of a backup or a snapshot into a new volume.
func (r *Runner) uploadLayer(ctx context.Context, h hypervisor.Host, l layer, at disk.Ref) error {
	if s := r.op.Backup.Snapshot; s != nil {
		return r.uploadSnapshot(ctx, h, s, s.AllParts()[l.n], at)
	}
	read, err := r.openLayer(ctx, l, r.transferProgress("restoring "+l.Disks[l.n].Name))
	if err != nil {
		return err
	}
	return read(ctx, func(content io.Reader) error { return at.Upload(ctx, h, content, l.Disks[l.n].FileBytes, nil) })
}
