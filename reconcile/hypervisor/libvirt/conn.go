package libvirt

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"
)

// guardedConn wraps a connection to libvirtd for use by the RPC library.
type guardedConn struct {
	net.Conn
	packets *replyFirstReader // the source of Read

	// loginDone is closed when the login has ended. At the end of a login the RPC library writes a field without a lock,
	// and it reads that field when the connection ends. To avoid the race, Read withholds its error until then.
	loginDone chan struct{}

	done    chan struct{} // closed when the connection has ended, for whatever reason
	mu      sync.Mutex
	cause   error         // why the connection ended; nil while it is open
	opening chan struct{} // closed when the call that opens a stream is answered; nil when there is none
	closing bool          // no more streams may be opened
}

func newGuardedConn(conn net.Conn) *guardedConn {
	checked := bufio.NewReaderSize(&frameReader{r: conn}, readBufferSize)
	c := &guardedConn{Conn: conn, loginDone: make(chan struct{}), done: make(chan struct{})}
	c.packets = newReplyFirstReader(checked, c.EndStreamOpen)
	return c
}

// readBufferSize is the size of the read buffer in bytes.
const readBufferSize = 64 << 10

// NotSentError marks a request of which at least the last byte was never sent. libvirtd waits for whole packets, so it
// can't act on such a request.
type NotSentError struct{ Err error }

func (e *NotSentError) Error() string { return e.Err.Error() }
func (e *NotSentError) Unwrap() error { return e.Err }

func (c *guardedConn) Read(p []byte) (int, error) {
	n, err := c.packets.Read(p)
	if err != nil {
		c.CloseWithError(err)
		c.awaitLogin()
		return 0, err
	}
	return n, nil
}

// loginGrace is longer than the library needs after the last reply of a login. If it expires, the login is waiting for
// a reply that will never come, and must receive the error.
const loginGrace = 100 * time.Millisecond

func (c *guardedConn) awaitLogin() {
	timer := time.NewTimer(loginGrace)
	defer timer.Stop()
	select {
	case <-c.loginDone:
	case <-timer.C:
	}
}

func (c *guardedConn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	if err != nil {
		c.CloseWithError(err)
		return n, &NotSentError{err}
	}
	return n, nil
}

// Close ends the connection and every call on it.
func (c *guardedConn) Close() error {
	c.CloseWithError(net.ErrClosed)
	return nil
}

// CloseWithError closes the connection. Err returns the cause given in the first call.
func (c *guardedConn) CloseWithError(cause error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cause != nil {
		return
	}
	c.cause = cause
	close(c.done)
	c.Conn.Close()
}

// StreamOpenGrace is how long AwaitStreamOpen waits for the reply to a call that opens a stream.
const StreamOpenGrace = 2 * time.Second

// BeginStreamOpen must precede each call that opens a stream. It fails if the connection is about to be closed.
func (c *guardedConn) BeginStreamOpen() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closing {
		return &NotSentError{net.ErrClosed}
	}
	c.opening = make(chan struct{})
	return nil
}

// EndStreamOpen marks the call that opens a stream as answered or finished.
func (c *guardedConn) EndStreamOpen() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.opening != nil {
		close(c.opening)
		c.opening = nil
	}
}

// AwaitStreamOpen refuses new streams and waits for a pending one to open. Call it before closing the connection. If a
// connection ends while a libvirtd worker is opening a stream for it, the worker and the main loop both free the stream
// and libvirtd crashes (seen with 9.0).
func (c *guardedConn) AwaitStreamOpen() {
	c.mu.Lock()
	opening := c.opening
	c.closing = true
	c.mu.Unlock()
	if opening == nil {
		return
	}
	timer := time.NewTimer(StreamOpenGrace)
	defer timer.Stop()
	select {
	case <-opening:
	case <-c.done:
	case <-timer.C:
	}
}

// Err returns the reason why the connection ended, or nil while it is open.
func (c *guardedConn) Err() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.cause
}

const (
	headerSize    = 28       // bytes, length word included
	maxPacketSize = 64 << 20 // bytes; libvirt's own limit is 32 MiB and a little
)

var errNotLibvirt = errors.New("what answers there is not libvirtd")

// frameReader reads from a connection and fails if the data isn't framed as libvirt packets.
type frameReader struct {
	r      io.Reader
	frames frameGuard
}

func (f *frameReader) Read(p []byte) (int, error) {
	n, err := f.r.Read(p)
	if wrong := f.frames.check(p[:n]); wrong != nil {
		return 0, wrong
	}
	return n, err
}

// frameGuard checks the length word of each packet in a byte stream, however the stream is split into reads. A peer
// that isn't libvirtd, such as a web or ssh server, fails on its first four bytes.
type frameGuard struct {
	word [4]byte
	have int   // bytes of word received so far
	left int64 // bytes of the current packet still to come
}

func (g *frameGuard) check(p []byte) error {
	for len(p) > 0 {
		if g.left > 0 {
			skip := min(g.left, int64(len(p)))
			g.left -= skip
			p = p[skip:]
			continue
		}
		n := copy(g.word[g.have:], p)
		g.have += n
		p = p[n:]
		if g.have < len(g.word) {
			return nil
		}
		size := binary.BigEndian.Uint32(g.word[:])
		if size < headerSize || size > maxPacketSize {
			return fmt.Errorf("%w: it sent a packet of %d bytes (%q)", errNotLibvirt, size, g.word[:])
		}
		g.have, g.left = 0, int64(size)-int64(len(g.word))
	}
	return nil
}
