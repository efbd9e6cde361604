package operation

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"path"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// place is a file in a pool of a host.
type place struct {
	host spec.Address
	pool hypervisor.Pool
	name string
}

// placeOf returns where a host has, or would have, a disk of the instance.
func (r *Runner) placeOf(host spec.Address, d state.Disk) place {
	return place{host, hypervisorPool(r.inst.PoolOf(d)), path.Base(d.Path)}
}

func (r *Runner) readFile(ctx context.Context, at place) (hypervisor.Volume, error) {
	h, err := r.storageHostFor(ctx, at.host, at.pool)
	if err != nil {
		return hypervisor.Volume{}, err
	}
	return h.GetVolume(ctx, at.pool, at.name)
}

// describeDisk is readFile for the file of d. Hosts tell a file's format from its content, so a guest that writes a
// qcow2 header to its raw disk could otherwise choose the size and the backing file of a copy.
func (r *Runner) describeDisk(ctx context.Context, at place, d state.Disk) (hypervisor.Volume, error) {
	v, err := r.readFile(ctx, at)
	if err == nil && d.Format == "raw" && v.Format != "raw" {
		v.Format, v.Bytes, v.BackingPath = "raw", v.FileBytes, ""
	}
	return v, err
}

// createLike creates an empty file with the format and size of like. If that is an overlay, the file stands on the
// image that prepareBacking has provided, or on none.
func (r *Runner) createLike(ctx context.Context, at place, like hypervisor.Volume) error {
	h, err := r.storageHostFor(ctx, at.host, at.pool)
	if err != nil {
		return err
	}
	v := hypervisor.VolumeSpec{Name: at.name, Format: like.Format, Bytes: like.Bytes}
	if like.BackingPath != "" {
		v.BackingPath, v.BackingFormat = r.backing.BackingPath, r.backing.BackingFormat
	}
	made, err := h.CreateVolume(ctx, at.pool, v)
	r.warnIfExposed(made)
	return err
}

// streamFile streams the file v into another through this process, and verifies the copy. Nothing may be writing to
// it. An overlay is rebased onto the destination's image, which may have a different name.
func (r *Runner) streamFile(ctx context.Context, from, to place, v hypervisor.Volume) error {
	source, err := r.storageHostFor(ctx, from.host, from.pool)
	if err != nil {
		return err
	}
	dest, err := r.storageHostFor(ctx, to.host, to.pool)
	if err != nil {
		return err
	}
	d := startDownload(ctx, source, from.pool, from.name)
	defer d.Close()
	var content io.Reader = d
	if v.BackingPath != "" && v.BackingPath != r.backing.BackingPath {
		rebased, err := disk.Rebase(d, v.BackingPath, r.backing.BackingPath)
		if err != nil {
			return fmt.Errorf("%s on %s: %w", v.Name, r.hostName(from.host), err)
		}
		content = rebased
	}
	progress := r.transferProgress("copying " + v.Name)
	err = dest.UploadCompared(ctx, to.pool, to.name, content, v.FileBytes, func(n int64) { progress(n, v.FileBytes) })
	if err != nil {
		return errors.Join(d.failure(), err)
	}
	return nil
}

// hashFile reads a whole file and returns its SHA-256.
func (r *Runner) hashFile(ctx context.Context, at place) ([]byte, error) {
	h, err := r.storageHostFor(ctx, at.host, at.pool)
	if err != nil {
		return nil, err
	}
	sum, progress := sha256.New(), r.transferProgress("comparing "+at.name)
	err = h.DownloadVolume(ctx, at.pool, at.name, sum, func(n int64) { progress(n, 0) })
	return sum.Sum(nil), err
}

// moveLabel labels the file that a volume has on a host, and deletes the label of the file that it had before.
func (r *Runner) moveLabel(ctx context.Context, old place, host spec.Address, now state.Disk) error {
	st := r.env.Record.State()
	if recorded, ok := st.Volumes.Get(string(now.Volume.Address)); ok && recorded.UUID == now.Volume.UUID {
		v, at := *recorded, r.placeOf(host, now)
		v.Host, v.Pool, v.Path = host, now.Volume.Pool, now.Path
		h, err := r.storageHostFor(ctx, host, at.pool)
		if err == nil {
			err = VolumeLabel(st, &v).Write(ctx, h, at.pool)
		}
		if err != nil {
			return err
		}
	}
	h, err := r.storageHostFor(ctx, old.host, old.pool)
	if err != nil {
		return err
	}
	return disk.DropLabels(ctx, h, old.pool, old.name)
}
