package libvirt

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"path"
	"strings"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// The bytes of a volume take one of two ways. Bulk data goes through a copier and the tunnel, where storage that hangs
// holds up only that QEMU, and no daemon buffers more than was asked for. Small files, such as config drives and
// labels, go through libvirt's streams, because a copier takes far longer to start. So does all data on a host that
// refuses the copier.

// smallFile is the most that goes through a stream by choice.
const smallFile = 1 << 20

// transferred is a volume whose bytes are read or written.
type transferred struct {
	path   string
	ref    golibvirt.StorageVol // zero for Ceph, which has no streams
	length int64                // before the transfer, or unmeasured

	isHashed   bool // its copier is to compute checksums
	isSnapshot bool // of Ceph; length is then that of its volume, which may have grown since
}

const unmeasured = -1

func (v transferred) isFile() bool { return hypervisor.TypeOf(v.path).Traits().Files }

// UploadVolume implements hypervisor.Storage. A Read of r that is blocked when ctx ends outlives the call and its data
// is dropped, so the caller must close r rather than reuse it.
func (h *host) UploadVolume(
	ctx context.Context, pool hypervisor.Pool, name string, r io.Reader, size int64, progress func(int64),
) error {
	return h.uploadVolume(ctx, pool, name, newUpload(ctx, r, size, progress))
}

// UploadCompared implements hypervisor.Storage. A large file keeps its holes.
func (h *host) UploadCompared(
	ctx context.Context, pool hypervisor.Pool, name string, r io.Reader, size int64, progress func(int64),
) error {
	u := newUpload(ctx, r, size, progress)
	u.isCompared = true
	return h.uploadVolume(ctx, pool, name, u)
}

func (h *host) uploadVolume(ctx context.Context, pool hypervisor.Pool, name string, u *upload) (err error) {
	u.to = transferred{path: path.Join(pool.Path, name), length: unmeasured}
	action := "upload volume " + u.to.path
	if isCeph(pool) {
		err = h.changeCeph(ctx, action, pool, func(v cephView) error {
			volume, err := v.grow(ctx, name, u.size)
			u.to.length = max(volume.Bytes, wholeSectors(u.size))
			return err
		})
	} else {
		defer h.holdSubfolder(pool)()
		u.to.ref, err = h.findFile(ctx, pool, name)
		err = h.failRead(action, err)
	}
	if err != nil {
		return err
	}
	err = abandonWith(ctx, func() error { return h.upload(ctx, u) })
	if localErr := u.source.failure(); localErr != nil {
		return fmt.Errorf("host %s: %s: %w", h.name, action, localErr)
	}
	return h.failUpload(ctx, action, pool, err)
}

func (h *host) upload(ctx context.Context, u *upload) (err error) {
	if u.size == hypervisor.UntilEOF {
		head, err := io.ReadAll(io.LimitReader(u.source, smallFile+1))
		if err != nil {
			return err
		}
		u.content = io.MultiReader(bytes.NewReader(head), u.source)
		if len(head) <= smallFile {
			u.size = int64(len(head))
		}
	}
	isSmall := u.size != hypervisor.UntilEOF && u.size <= smallFile
	if u.to.length == unmeasured && (u.isCompared || !isSmall) {
		u.to.length, err = h.measureLength(ctx, u.to.ref)
		if err != nil {
			return err
		}
	}
	u.to.isHashed = u.isCompared && u.size > worthSums
	if err := h.onWay(ctx, u.to, writing, isSmall, u.run); err != nil || !u.isCompared {
		return err
	}
	return u.checkNothingIsLeft()
}

// failUpload is failChange for an upload. It looks whether data that didn't arrive has met a full pool.
func (h *host) failUpload(ctx context.Context, action string, pool hypervisor.Pool, err error) error {
	if !errors.Is(err, errReadBackDiffers) {
		return h.failChange(action, mapWriteError(err))
	}
	if info, readErr := h.EnsurePool(ctx, pool); readErr == nil && mayBeFull(info) {
		err = fmt.Errorf("%w: %w", hypervisor.ErrNoSpace, err)
	}
	return fmt.Errorf("host %s: %s: %w", h.name, action, err)
}

// mayBeFull reports whether a lack of space explains a failed write. libvirt counts the part of a file system that is
// reserved, usually a twentieth, as free.
func mayBeFull(info hypervisor.PoolInfo) bool { return info.Available < info.Capacity/16 }

// DownloadVolume implements hypervisor.Storage.
func (h *host) DownloadVolume(
	ctx context.Context, pool hypervisor.Pool, name string, w io.Writer, progress func(int64),
) error {
	return h.downloadRange(ctx, pool, name, 0, math.MaxInt64, newStreamWriter(w, progress))
}

// DownloadRange implements hypervisor.Storage.
func (h *host) DownloadRange(
	ctx context.Context, pool hypervisor.Pool, name string, offset, length int64, w io.Writer,
) error {
	return h.downloadRange(ctx, pool, name, offset, length, newStreamWriter(w, nil))
}

func (h *host) downloadRange(
	ctx context.Context, pool hypervisor.Pool, name string, offset, length int64, target *streamWriter,
) (err error) {
	from := transferred{path: path.Join(pool.Path, name)}
	if isCeph(pool) {
		var volume hypervisor.Volume
		var holder string
		holder, _, from.isSnapshot = strings.Cut(name, "@")
		volume, err = readCeph(ctx, h, pool, func(v cephView, ctx context.Context) (hypervisor.Volume, error) {
			return v.find(ctx, holder)
		})
		from.length = volume.Bytes
	} else {
		defer h.holdSubfolder(pool)()
		from.ref, err = h.findFile(ctx, pool, name)
		if err == nil {
			from.length, err = h.measureLength(ctx, from.ref)
		}
	}
	action, length := "download volume "+from.path, min(length, from.length-offset)
	// Only libvirt's own folder has variables, and no copier should change their owner.
	isSmall := length <= smallFile || isVariablesFolder(pool.Path)
	if err == nil {
		err = abandonWith(ctx, func() error {
			return h.onWay(ctx, from, reading, isSmall, func(by way) error {
				return download(ctx, by, offset, offset+length, target)
			})
		})
	}
	if localErr := target.failure(); localErr != nil {
		return fmt.Errorf("host %s: %s: %w", h.name, action, localErr)
	}
	return h.failRead(action, err)
}

// measureLength returns the length of a volume's file or device, whatever its format.
func (h *host) measureLength(ctx context.Context, ref golibvirt.StorageVol) (int64, error) {
	return query(h.forPool(ctx, ref.Pool), h, func(rpc *golibvirt.Libvirt) (int64, error) {
		_, _, length, err := rpc.StorageVolGetInfoFlags(ref, uint32(golibvirt.StorageVolGetPhysical))
		return int64(length), err
	})
}

// direction says whether a transfer changes its volume.
type direction bool

const (
	reading direction = false
	writing direction = true
)

// onWay runs a transfer on the way that suits it.
func (h *host) onWay(ctx context.Context, v transferred, d direction, isSmall bool, transfer func(way) error) error {
	hasStreams := v.ref.Name != ""
	if !hasStreams || !isSmall {
		err := h.onServedBytes(ctx, v, d, transfer)
		if !hasStreams || !errors.Is(err, errNotServed) {
			return err
		}
		h.opts.Logger.Info("libvirt itself carries a large file", "file", v.path, "error", err)
	}
	return transfer(way{
		chunkBytes: mostStreamed, parallel: 1, hidesErrors: true,
		open: func(fn func(volumeBytes) error) error { return fn(streamedBytes{ctx, h, v.ref}) },
	})
}

// abandonWith runs fn, which may block in the caller's reader or writer, and returns at once if ctx ends.
func abandonWith(ctx context.Context, fn func() error) error {
	began, done := time.Now(), make(chan error, 1)
	go func() { done <- fn() }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return &lostError{endOfWait(ctx, began)}
	}
}
