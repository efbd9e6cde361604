package libvirt

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/rpcconn"
)

// This file has all uses of libvirt's volume streams. They must be short. libvirtd's main loop waits for a stream whose
// storage hangs, and a daemon that passes a download on buffers whatever its client hasn't read yet.

// mostStreamed is the most that one stream carries.
const mostStreamed = 8 << 20

// onStreams runs fn, which may be repeated, on a connection for the streams of a volume.
func (h *host) onStreams(ctx context.Context, ref golibvirt.StorageVol, fn func(*session) error) (err error) {
	if dir := h.hangs.folderOf(ref.Pool); dir != poolList {
		if err := h.hangs.refusal(storageNeed{dir: dir}); err != nil {
			return err
		}
	}
	for range 2 {
		err = h.onSpare(ctx, forVolumes, func(s *session) error {
			return s.do(ctx, h.opts.MeasureTimeout, func(*golibvirt.Libvirt) error { return fn(s) })
		})
		if !errors.As(err, new(*staleError)) {
			break
		}
		h.dropSpares(forVolumes) // They have all lost the daemon that has restarted.
	}
	return err
}

// readRange returns a part of a volume, which is shorter at the volume's end.
func (h *host) readRange(ctx context.Context, ref golibvirt.StorageVol, offset, length int64) (data []byte, err error) {
	for end := offset + length; offset < end; offset += mostStreamed {
		wanted, parts := min(end-offset, mostStreamed), make(chan []byte, 1) // The stream may outlast the wait for it.
		err := h.onStreams(ctx, ref, func(s *session) error {
			var part bytes.Buffer
			err := s.stream(func(rpc *golibvirt.Libvirt) error {
				return rpc.StorageVolDownload(ref, &part, uint64(offset), uint64(wanted), 0)
			})
			if err == nil {
				s.finishStream()
				parts <- part.Bytes()
			}
			return err
		})
		if err != nil {
			return nil, err
		}
		part := <-parts
		if data = append(data, part...); int64(len(part)) < wanted {
			break
		}
	}
	return data, nil
}

// writeRange writes up to mostStreamed bytes. libvirt stops at the first write that fails, but reports that only in
// answer to more data. So only reading them back shows that they have arrived.
func (h *host) writeRange(ctx context.Context, ref golibvirt.StorageVol, offset int64, data []byte) error {
	data = bytes.Clone(data) // The stream may outlast the wait for it.
	return h.onStreams(ctx, ref, func(s *session) error {
		for began := time.Now(); ; {
			err := s.stream(func(rpc *golibvirt.Libvirt) error {
				return rpc.StorageVolUpload(ref, bytes.NewReader(data), uint64(offset), uint64(len(data)), 0)
			})
			// libvirt refuses an upload while it is opening the volume for another stream.
			if !reply.HasCode(err, golibvirt.ErrOperationInvalid) || time.Since(began) > busyTimeout {
				return err
			}
			if !pause(ctx, busyRetryInterval/10) {
				return &rpcconn.NotSentError{Err: ctx.Err()}
			}
		}
	})
}

// checkRange fails unless a volume has data at an offset, and ends there if isLast.
func (h *host) checkRange(ctx context.Context, ref golibvirt.StorageVol, offset int64, data []byte, isLast bool) error {
	length := int64(len(data))
	if isLast {
		length++
	}
	stored, err := h.readRange(ctx, ref, offset, length)
	if err == nil && !bytes.Equal(stored, data) {
		return fmt.Errorf("%w: somewhere in the %d bytes at %d", errReadBackDiffers, len(data), offset)
	}
	return err
}

var errShortFile = fmt.Errorf("%w: the file ends too early", hypervisor.ErrAborted)

// streamedBytes is volumeBytes by streams, for the duration of one call.
type streamedBytes struct {
	ctx context.Context
	h   *host
	ref golibvirt.StorageVol
}

func (b streamedBytes) ReadAt(p []byte, offset int64) (int, error) {
	data, err := b.h.readRange(b.ctx, b.ref, offset, int64(len(p)))
	if err == nil && len(data) < len(p) {
		err = errShortFile
	}
	return copy(p, data), err
}

func (b streamedBytes) WriteAt(p []byte, offset int64) (int, error) {
	if err := b.h.writeRange(b.ctx, b.ref, offset, p); err != nil {
		return 0, err
	}
	return len(p), nil
}

func (b streamedBytes) Zero(offset, length int64) error {
	return b.h.writeRange(b.ctx, b.ref, offset, make([]byte, length))
}

// Flush has nothing to do, because libvirt flushes at the end of each stream.
func (streamedBytes) Flush() error { return nil }
