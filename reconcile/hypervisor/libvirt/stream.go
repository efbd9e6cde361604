package libvirt

import (
	"context"
	"fmt"
	"io"
	"sync"
	"sync/atomic"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// streamEnd is the local end of a transfer or a stream. It counts bytes, and keeps its own errors apart from the host's.
type streamEnd struct {
	done     atomic.Int64
	progress func(int64)

	mu  sync.Mutex
	err error
}

// transferred returns how many bytes have passed.
func (e *streamEnd) transferred() int64 { return e.done.Load() }

func (e *streamEnd) add(n int64) {
	done := e.done.Add(n)
	if e.progress != nil && n > 0 {
		e.progress(done)
	}
}

// fail notes an error, unless there was one before.
func (e *streamEnd) fail(err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.err == nil {
		e.err = err
	}
}

// failure returns the first error at this end of the stream, or nil.
func (e *streamEnd) failure() error {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.err
}

// streamReader reads the source of an upload until its context ends. It fails if there are fewer bytes than announced.
type streamReader struct {
	streamEnd
	ended <-chan struct{}
	r     io.Reader
	size  int64
}

// newStreamReader returns a reader of the first size bytes of r. progress may be nil.
func newStreamReader(ctx context.Context, r io.Reader, size int64, progress func(int64)) *streamReader {
	if size != hypervisor.UntilEOF {
		r = io.LimitReader(r, size)
	}
	return &streamReader{streamEnd: streamEnd{progress: progress}, ended: ctx.Done(), r: r, size: size}
}

// Read implements io.Reader.
func (u *streamReader) Read(p []byte) (int, error) {
	if hasEnded(u.ended) {
		return 0, context.Canceled
	}
	n, err := u.r.Read(p)
	if hasEnded(u.ended) {
		return 0, context.Canceled
	}
	u.add(int64(n))
	switch {
	case err == nil:
	case err != io.EOF: // A source that wraps EOF has failed.
		u.fail(err)
	case u.transferred() < u.size:
		err = fmt.Errorf("the source ended after %d of %d bytes: %w", u.transferred(), u.size, io.ErrUnexpectedEOF)
		u.fail(err)
	}
	return n, err
}

// skipHole is hypervisor.HoleSkipper.SkipHole, if the source has that and a known size. It notes a failure.
func (u *streamReader) skipHole(unit, most int64) int64 {
	limited, ok := u.r.(*io.LimitedReader)
	if !ok {
		return 0
	}
	skipper, ok := limited.R.(hypervisor.HoleSkipper)
	if !ok {
		return 0
	}
	n, err := skipper.SkipHole(unit, min(most, limited.N))
	if err != nil {
		u.fail(err)
		return 0
	}
	limited.N -= n
	u.add(n)
	return n
}

// streamWriter receives a stream from a host. It never returns an error, because the RPC library would deadlock on its
// own lock. A failed write calls onError, which must close the connection, and the remaining data is dropped.
type streamWriter struct {
	streamEnd
	w       io.Writer
	onError func(error)
}

// newStreamWriter returns a writer to w. progress may be nil.
func newStreamWriter(w io.Writer, progress func(int64)) *streamWriter {
	return &streamWriter{streamEnd: streamEnd{progress: progress}, w: w, onError: func(error) {}}
}

// Write implements io.Writer.
func (t *streamWriter) Write(p []byte) (int, error) {
	if t.failure() != nil {
		return len(p), nil
	}
	n, err := t.w.Write(p)
	t.add(int64(n))
	if err == nil && n < len(p) {
		err = io.ErrShortWrite
	}
	if err != nil {
		t.fail(err)
		t.onError(err)
	}
	return len(p), nil
}
