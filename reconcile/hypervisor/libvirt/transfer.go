package libvirt

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"sync"
	"sync/atomic"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// UploadVolume implements hypervisor.Storage. A Read of r that is blocked when ctx ends outlives the call and its data
// is dropped, so the caller must close r rather than reuse it.
func (h *host) UploadVolume(
	ctx context.Context, pool hypervisor.Pool, name string, r io.Reader, size int64, progress func(int64),
) error {
	action := "upload volume " + path.Join(pool.Path, name)
	ref, err := h.lookupVolume(ctx, pool, name)
	if err != nil {
		return h.failRead(action, err)
	}
	source := &uploadReader{r: io.LimitReader(r, size), size: size, meter: meter{progress: progress}}
	err = h.transfer(ctx, source.done.Load, func(s *session) error {
		err := s.stream(func(rpc *golibvirt.Libvirt) error {
			return rpc.StorageVolUpload(ref, source, 0, uint64(size), 0)
		})
		if err = cmp.Or(err, source.failure()); err != nil {
			return err
		}
		return source.checkTail(s, ref)
	})
	if localErr := source.failure(); localErr != nil {
		return fmt.Errorf("host %s: %s: %w", h.name, action, localErr)
	}
	return h.failUpload(ctx, action, pool, err)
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
	ref, err := h.lookupVolume(ctx, pool, name)
	if err != nil {
		return h.failRead(action, err)
	}
	target := &streamWriter{w: w, meter: meter{progress: progress}}
	err = h.transfer(ctx, target.done.Load, func(s *session) error {
		target.onError = func(err error) { s.close(err) }
		return s.stream(func(rpc *golibvirt.Libvirt) error { return rpc.StorageVolDownload(ref, target, 0, 0, 0) })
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
				cancel(fmt.Errorf("nothing moved for %s", h.opts.TransferIdle))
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

// meter counts the bytes of a stream.
type meter struct {
	done     atomic.Int64
	progress func(int64)
}

func (m *meter) add(n int) {
	done := m.done.Add(int64(n))
	if m.progress != nil && n > 0 {
		m.progress(done)
	}
}

// firstError remembers the first error at the local end of a stream.
type firstError struct {
	mu  sync.Mutex
	err error
}

func (e *firstError) setFailure(err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.err == nil {
		e.err = err
	}
}

func (e *firstError) failure() error {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.err
}

// uploadReader reads the source of an upload, and fails if it has fewer bytes than announced.
type uploadReader struct {
	meter
	firstError
	r    io.Reader
	size int64
	// tail holds the last bytes that aren't all zero, which begin at tailAt.
	tail   []byte
	tailAt int64
}

// tailBytes is the longest that uploadReader.tail gets.
const tailBytes = 512

// checkTail reads the end of an upload back. libvirt stops at the first write that fails, but reports that only in
// answer to more data: if all had been received by then, the upload seems to succeed.
func (u *uploadReader) checkTail(s *session, ref golibvirt.StorageVol) error {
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

func (u *uploadReader) Read(p []byte) (int, error) {
	n, err := u.r.Read(p)
	if end := len(bytes.TrimRight(p[:n], "\x00")); end > 0 {
		begin := max(0, end-tailBytes)
		u.tail, u.tailAt = append(u.tail[:0], p[begin:end]...), u.done.Load()+int64(begin)
	}
	u.add(n)
	switch {
	case err == nil:
	case !errors.Is(err, io.EOF):
		u.setFailure(err)
	case u.done.Load() < u.size:
		err = fmt.Errorf("the source ended after %d of %d bytes: %w", u.done.Load(), u.size, io.ErrUnexpectedEOF)
		u.setFailure(err)
	}
	return n, err
}

// streamWriter receives a stream from a host. It never returns an error, because the RPC library would deadlock on its
// own lock. A failed write closes the connection instead, and the remaining data is dropped.
type streamWriter struct {
	meter
	firstError
	w       io.Writer
	onError func(error)
}

func (t *streamWriter) Write(p []byte) (int, error) {
	if t.failure() != nil {
		return len(p), nil
	}
	n, err := t.w.Write(p)
	t.add(n)
	if err == nil && n < len(p) {
		err = io.ErrShortWrite
	}
	if err != nil {
		t.setFailure(err)
		t.onError(err)
	}
	return len(p), nil
}
