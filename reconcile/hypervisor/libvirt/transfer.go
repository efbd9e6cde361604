package libvirt

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"path"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// smallUpload is the size up to which an upload counts as a short stream. That covers config drives and labels.
const smallUpload = 512 << 10

// UploadVolume implements hypervisor.Storage. A Read of r that is blocked when ctx ends outlives the call and its data
// is dropped, so the caller must close r rather than reuse it.
func (h *host) UploadVolume(
	ctx context.Context, pool hypervisor.Pool, name string, r io.Reader, size int64, progress func(int64),
) error {
	action := "upload volume " + path.Join(pool.Path, name)
	if isCeph(pool) {
		return h.uploadToCeph(ctx, action, pool, name, r, size, progress)
	}
	defer h.holdSubfolder(pool)()
	ref, err := h.findFile(ctx, pool, name)
	if err != nil {
		return h.failRead(action, err)
	}
	return h.uploadRef(ctx, action, pool, ref, newStreamReader(r, size, progress))
}

func (h *host) uploadRef(
	ctx context.Context, action string, pool hypervisor.Pool, ref golibvirt.StorageVol, source *streamReader,
) (err error) {
	upload := func(s *session) error {
		err := s.stream(func(rpc *golibvirt.Libvirt) error {
			return rpc.StorageVolUpload(ref, source, 0, uint64(max(0, source.size)), 0) // 0 sets no limit.
		})
		if err = cmp.Or(err, source.failure()); err != nil {
			return err
		}
		return checkTail(s, source, ref)
	}
	if source.size != hypervisor.UntilEOF && source.size <= smallUpload {
		err = h.withSpareSession(ctx, upload)
	} else {
		err = h.transfer(ctx, h.awaitingFlush(source), upload)
	}
	if localErr := source.failure(); localErr != nil {
		return fmt.Errorf("host %s: %s: %w", h.name, action, localErr)
	}
	return h.failUpload(ctx, action, pool, err)
}

// awaitingFlush returns the progress of an upload for transfer. Once all is sent, the time counts as progress for
// flushPatience, because the host may answer only when it has written the file. So does the wait for a source of
// unknown length, which may be compressing zeros, and has its own limits.
func (h *host) awaitingFlush(source *streamReader) func() int64 {
	var waited, starved time.Duration
	return func() int64 {
		if source.size == hypervisor.UntilEOF && source.reading.Load() {
			starved += h.opts.TransferIdle
		}
		if (source.transferred() == source.size || source.ended.Load()) && waited < h.opts.stretch(flushPatience) {
			waited += h.opts.TransferIdle // transfer asks once in each such period.
		}
		return source.transferred() + int64(waited+starved)
	}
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
	action := "download volume " + path.Join(pool.Path, name)
	if isCeph(pool) {
		return h.downloadFromCeph(ctx, action, pool, name, w, math.MaxInt64, progress)
	}
	defer h.holdSubfolder(pool)()
	ref, err := h.findFile(ctx, pool, name)
	if err != nil {
		return h.failRead(action, err)
	}
	return h.downloadRef(ctx, action, ref, newStreamWriter(w, progress), 0)
}

// downloadRef copies the first bytes of a volume, or all for a length of 0.
func (h *host) downloadRef(
	ctx context.Context, action string, ref golibvirt.StorageVol, target *streamWriter, length int64,
) error {
	err := h.transfer(ctx, target.transferred, func(s *session) error {
		target.onError = func(err error) { s.close(err) }
		return s.stream(func(rpc *golibvirt.Libvirt) error {
			return rpc.StorageVolDownload(ref, target, 0, uint64(length), 0)
		})
	})
	if localErr := target.failure(); localErr != nil {
		return fmt.Errorf("host %s: %s: %w", h.name, action, localErr)
	}
	return h.failRead(action, err)
}

// transfer runs a stream on a dedicated connection, which is closed if ctx ends or no byte moves for
// Options.TransferIdle.
func (h *host) transfer(ctx context.Context, moved func() int64, fn func(s *session) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() {
		ticker := time.NewTicker(h.opts.TransferIdle)
		defer ticker.Stop()
		for last := int64(-1); ; {
			select {
			case <-ctx.Done():
				return
			case <-ticker.C:
			}
			now := moved()
			if now == last {
				cancel(fmt.Errorf("nothing moved for %s: %s", h.opts.TransferIdle, hypervisor.Reading.Advice()))
			}
			last = now
		}
	}()
	err := h.withOwnSession(ctx, closeOnCancel, fn)
	if cause := context.Cause(ctx); cause != nil && err != nil {
		return &lostError{cause}
	}
	return err
}

// checkTail reads the end of an upload back. libvirt stops at the first write that fails, but reports that only in
// answer to more data: if all had been received by then, the upload seems to succeed.
func checkTail(s *session, u *streamReader, ref golibvirt.StorageVol) error {
	if len(u.tail) == 0 {
		return nil
	}
	var stored bytes.Buffer
	err := s.stream(func(rpc *golibvirt.Libvirt) error {
		return rpc.StorageVolDownload(ref, &stored, uint64(u.tailAt), uint64(len(u.tail)), 0)
	})
	if err == nil && !bytes.Equal(stored.Bytes(), u.tail) {
		err = fmt.Errorf("%w: its end is missing", errReadBackDiffers)
	}
	return err
}
