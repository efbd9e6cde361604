// Package streamio has the local ends of libvirt's streams. They count bytes, and keep their own errors apart from
// those of the host.
package streamio

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
)

// end is what both ends have in common.
type end struct {
	done     atomic.Int64
	progress func(int64)

	mu  sync.Mutex
	err error
}

// Done returns how many bytes have passed.
func (e *end) Done() int64 { return e.done.Load() }

func (e *end) add(n int) {
	done := e.done.Add(int64(n))
	if e.progress != nil && n > 0 {
		e.progress(done)
	}
}

// Fail notes an error, unless there was one before.
func (e *end) Fail(err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.err == nil {
		e.err = err
	}
}

// Failure returns the first error at this end of the stream, or nil.
func (e *end) Failure() error {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.err
}

// Reader reads the source of an upload, and fails if it has fewer bytes than announced.
type Reader struct {
	end
	r    io.Reader
	Size int64
	// Tail holds the last bytes that aren't all zero, which begin at TailAt.
	Tail   []byte
	TailAt int64
}

// tailBytes is the longest that Reader.Tail gets.
const tailBytes = 512

// NewReader returns a reader of the first size bytes of r. progress may be nil.
func NewReader(r io.Reader, size int64, progress func(int64)) *Reader {
	return &Reader{end: end{progress: progress}, r: io.LimitReader(r, size), Size: size}
}

// Read implements io.Reader.
func (u *Reader) Read(p []byte) (int, error) {
	n, err := u.r.Read(p)
	if end := len(bytes.TrimRight(p[:n], "\x00")); end > 0 {
		begin := max(0, end-tailBytes)
		u.Tail, u.TailAt = append(u.Tail[:0], p[begin:end]...), u.Done()+int64(begin)
	}
	u.add(n)
	switch {
	case err == nil:
	case !errors.Is(err, io.EOF):
		u.Fail(err)
	case u.Done() < u.Size:
		err = fmt.Errorf("the source ended after %d of %d bytes: %w", u.Done(), u.Size, io.ErrUnexpectedEOF)
		u.Fail(err)
	}
	return n, err
}

// Writer receives a stream from a host. It never returns an error, because the RPC library would deadlock on its own
// lock. A failed write calls OnError, which must close the connection, and the remaining data is dropped.
type Writer struct {
	end
	w       io.Writer
	OnError func(error)
}

// NewWriter returns a writer to w. progress may be nil.
func NewWriter(w io.Writer, progress func(int64)) *Writer {
	return &Writer{end: end{progress: progress}, w: w}
}

// Write implements io.Writer.
func (t *Writer) Write(p []byte) (int, error) {
	if t.Failure() != nil {
		return len(p), nil
	}
	n, err := t.w.Write(p)
	t.add(n)
	if err == nil && n < len(p) {
		err = io.ErrShortWrite
	}
	if err != nil {
		t.Fail(err)
		t.OnError(err)
	}
	return len(p), nil
}
