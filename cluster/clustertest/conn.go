package clustertest

import (
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
)

// conn is one end of a connection. It reads the data that the other end wrote, once the network lets it through.
type conn struct {
	port *Port
	peer *conn

	mu       sync.Mutex
	arrived  []packet      // written by the other end, oldest first
	wake     chan struct{} // closed and replaced when arrived, ended or deadline changes
	ended    error         // returned by Read once arrived is drained
	closed   bool          // by this end
	deadline time.Time     // of reads
}

// packet is the data of one Write in transit.
type packet struct {
	data []byte
	due  time.Time
}

func newConnPair(a, b *Port) (near, far *conn) {
	near, far = &conn{port: a, wake: make(chan struct{})}, &conn{port: b, wake: make(chan struct{})}
	near.peer, far.peer = far, near
	for _, c := range []*conn{near, far} {
		c.port.mu.Lock()
		c.port.conns[c] = struct{}{}
		c.port.mu.Unlock()
	}
	return near, far
}

// Read waits until data has arrived and returns it.
func (c *conn) Read(p []byte) (int, error) {
	for {
		linkUp, _, linkChanged := c.port.network.linkState(c.peer.port.address, c.port.address)
		n, wait, wake, err := c.tryRead(p, linkUp)
		if n > 0 || err != nil {
			return n, err
		}
		if wait <= 0 {
			select {
			case <-wake:
			case <-linkChanged:
			}
			continue
		}
		timer := time.NewTimer(wait)
		select {
		case <-wake:
		case <-linkChanged:
		case <-timer.C:
		}
		timer.Stop()
	}
}

// tryRead copies the data that is due into p. If there is none, it returns how long to wait, where 0 means until wake
// is closed.
func (c *conn) tryRead(p []byte, linkUp bool) (n int, wait time.Duration, wake <-chan struct{}, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	if c.closed {
		return 0, 0, nil, net.ErrClosed
	}
	if !c.deadline.IsZero() {
		if wait = c.deadline.Sub(now); wait <= 0 {
			return 0, 0, nil, os.ErrDeadlineExceeded
		}
	}
	if !linkUp {
		return 0, wait, c.wake, nil
	}
	if len(c.arrived) == 0 {
		return 0, wait, c.wake, c.ended
	}
	first := &c.arrived[0]
	if left := first.due.Sub(now); left > 0 {
		if wait <= 0 || left < wait {
			wait = left
		}
		return 0, wait, c.wake, nil
	}
	n = copy(p, first.data)
	first.data = first.data[n:]
	if len(first.data) == 0 {
		c.arrived = c.arrived[1:]
	}
	return n, 0, nil, nil
}

// Write never blocks, as if the send buffer were unlimited.
func (c *conn) Write(p []byte) (int, error) {
	c.mu.Lock()
	closed, ended := c.closed, c.ended
	c.mu.Unlock()
	if closed {
		return 0, net.ErrClosed
	}
	if ended != nil {
		return 0, syscall.EPIPE
	}
	if len(p) == 0 {
		return 0, nil
	}
	_, delay, _ := c.port.network.linkState(c.port.address, c.peer.port.address)
	c.peer.update(func(o *conn) {
		due := time.Now().Add(delay)
		if last := len(o.arrived) - 1; last >= 0 && o.arrived[last].due.After(due) {
			due = o.arrived[last].due
		}
		o.arrived = append(o.arrived, packet{data: append([]byte(nil), p...), due: due})
	})
	return len(p), nil
}

func (c *conn) update(do func(*conn)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	do(c)
	close(c.wake)
	c.wake = make(chan struct{})
}

// Close closes the connection. The other end can still read the data that was already sent.
func (c *conn) Close() error {
	c.update(func(c *conn) { c.closed = true })
	c.peer.update(func(o *conn) {
		if o.ended == nil {
			o.ended = io.EOF
		}
	})
	c.port.mu.Lock()
	defer c.port.mu.Unlock()
	delete(c.port.conns, c)
	return nil
}

// LocalAddr returns the address of this end's port.
func (c *conn) LocalAddr() net.Addr { return addr(c.port.address) }

// RemoteAddr returns the address of the other end's port.
func (c *conn) RemoteAddr() net.Addr { return addr(c.peer.port.address) }

// SetDeadline affects only reads, because writes never block.
func (c *conn) SetDeadline(t time.Time) error { return c.SetReadDeadline(t) }

// SetReadDeadline ends reads at t.
func (c *conn) SetReadDeadline(t time.Time) error {
	c.update(func(c *conn) { c.deadline = t })
	return nil
}

// SetWriteDeadline has nothing to do.
func (c *conn) SetWriteDeadline(time.Time) error { return nil }
