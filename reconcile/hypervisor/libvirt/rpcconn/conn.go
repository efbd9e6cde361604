package rpcconn

import (
	"bufio"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// Conn wraps a connection to libvirtd for use by the RPC library.
type Conn struct {
	net.Conn
	packets *replyFirstReader // the source of Read

	reading, writing chan struct{} // locks on the two directions, which AbortStream takes for good
	written          frameGuard    // the position in the packet that is being sent
	aborting         atomic.Bool
	received         countingReader

	// loginDone is closed when the login has ended. At the end of a login the RPC library writes a field without a
	// lock, and it reads that field when the connection ends. To avoid the race, Read withholds its error until then.
	loginDone chan struct{}

	done    chan struct{} // closed when the connection has ended, for whatever reason
	mu      sync.Mutex
	cause   error         // why the connection ended; nil while it is open
	opening chan struct{} // closed when the call that opens a stream is answered; nil when there is none
	closing bool          // no more streams may be opened
}

// New wraps conn. The caller must call EndLogin once the login has succeeded or failed.
func New(conn net.Conn) *Conn {
	c := &Conn{Conn: conn, loginDone: make(chan struct{}), done: make(chan struct{})}
	c.reading, c.writing = make(chan struct{}, 1), make(chan struct{}, 1)
	c.received.r = conn
	checked := bufio.NewReaderSize(&frameReader{r: &c.received}, readBufferSize)
	c.packets = newReplyFirstReader(checked, c.EndStreamOpen)
	return c
}

// Received returns the number of bytes that have arrived, including those of an unfinished packet.
func (c *Conn) Received() int64 { return c.received.n.Load() }

type countingReader struct {
	r io.Reader
	n atomic.Int64
}

func (c *countingReader) Read(p []byte) (int, error) {
	n, err := c.r.Read(p)
	c.n.Add(int64(n))
	return n, err
}

// readBufferSize is the size of the read buffer in bytes.
const readBufferSize = 64 << 10

// NotSentError marks a request of which at least the last byte was never sent. libvirtd waits for whole packets, so it
// can't act on such a request.
type NotSentError struct{ Err error }

// Error returns the message of the cause.
func (e *NotSentError) Error() string { return e.Err.Error() }

// Unwrap returns the cause.
func (e *NotSentError) Unwrap() error { return e.Err }

// Read returns checked and ordered packets. An error closes the connection.
func (c *Conn) Read(p []byte) (int, error) {
	n, err := c.readUnlessAborting(p)
	if err != nil {
		c.CloseWithError(err)
		c.awaitLogin()
		return 0, err
	}
	return n, nil
}

// EndLogin marks the login as finished, after which Read returns errors without delay. Call it exactly once.
func (c *Conn) EndLogin() { close(c.loginDone) }

// loginGrace is longer than the library needs after the last reply of a login. If it expires, the login is waiting for
// a reply that will never come, and must receive the error.
const loginGrace = 100 * time.Millisecond

func (c *Conn) awaitLogin() {
	timer := time.NewTimer(loginGrace)
	defer timer.Stop()
	select {
	case <-c.loginDone:
	case <-timer.C:
	}
}

// Write sends p. An error closes the connection and is a *NotSentError.
func (c *Conn) Write(p []byte) (int, error) {
	n, err := c.writeUnlessAborting(p)
	if err != nil {
		c.CloseWithError(err)
		return n, &NotSentError{err}
	}
	return n, nil
}

// Close ends the connection and every call on it.
func (c *Conn) Close() error {
	c.CloseWithError(net.ErrClosed)
	return nil
}

// CloseWithError closes the connection. Err returns the cause given in the first call.
func (c *Conn) CloseWithError(cause error) {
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
func (c *Conn) BeginStreamOpen() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closing {
		return &NotSentError{net.ErrClosed}
	}
	c.opening = make(chan struct{})
	return nil
}

// EndStreamOpen marks the call that opens a stream as answered or finished.
func (c *Conn) EndStreamOpen() {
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
func (c *Conn) AwaitStreamOpen() {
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
func (c *Conn) Err() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.cause
}

// Done returns a channel that is closed when the connection has ended.
func (c *Conn) Done() <-chan struct{} { return c.done }
