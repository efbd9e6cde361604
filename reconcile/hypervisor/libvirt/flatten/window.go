package flatten

import (
	"io"
	"slices"
)

// lookBehind is how far a window reaches back. QEMU puts a table's first compressed clusters just before that table.
const lookBehind = 512 << 10

// window gives access to the part of a stream around the last read.
type window struct {
	r     io.Reader
	start int64 // of held
	held  []byte
	ended bool
}

func (w *window) hasPassed(at int64) bool { return at < w.start }

func (w *window) hasEndedAt(at int64) bool { return w.ended && at >= w.end() }

func (w *window) end() int64 { return w.start + int64(len(w.held)) }

// read returns n bytes that haven't passed, which are valid until the next call. As in QEMU, zeros follow the stream.
func (w *window) read(at int64, n int) ([]byte, error) {
	for end := at + int64(n); w.end() < end && !w.ended; {
		if old := min(at, w.end()) - lookBehind - w.start; old >= 8*lookBehind {
			w.start, w.held = w.start+old, w.held[:copy(w.held, w.held[old:])]
		}
		more := int(min(end-w.end(), lookBehind))
		w.held = slices.Grow(w.held, more)
		got, err := w.r.Read(w.held[len(w.held):][:more])
		w.held, w.ended = w.held[:len(w.held)+got], err == io.EOF
		if err != nil && !w.ended {
			return nil, err
		}
	}
	p := w.held[min(at, w.end())-w.start:]
	if len(p) < n {
		p = slices.Concat(p, make([]byte, n-len(p)))
	}
	return p[:n], nil
}

// anywhere is a source that has any part of a file at any time.
type anywhere struct {
	r    io.ReaderAt
	held []byte
	end  int64 // of the file, once a read has met that
}

func (*anywhere) hasPassed(int64) bool { return false }

func (a *anywhere) hasEndedAt(at int64) bool { return a.end > 0 && at >= a.end }

func (a *anywhere) read(at int64, n int) ([]byte, error) {
	a.held = slices.Grow(a.held[:0], n)[:n]
	got, err := a.r.ReadAt(a.held, at)
	if clear(a.held[got:]); err == io.EOF && got < n {
		a.end = at + int64(got)
	} else if err != io.EOF {
		return a.held, err
	}
	return a.held, nil
}
