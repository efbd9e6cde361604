package cluster

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// handshake is the first message of every raft connection. Raft knows only addresses, so the handshake keeps its
// traffic from reaching another cluster, or a new member at an old member's address.
type handshake struct {
	From  string `json:"from"`
	To    string `json:"to"`
	Group string `json:"group"`
}

const maxHandshakeBytes = 1024

// streamLayer implements raft.StreamLayer on a Network.
type streamLayer struct {
	listener   net.Listener
	network    Network
	timeout    time.Duration
	self       func() (id, group string)
	memberIDAt func(address string) string // looks up an address in the raft configuration
	accepted   chan net.Conn
	ctx        context.Context
	cancel     context.CancelFunc
	running    sync.WaitGroup
	conns      connSet
}

func newStreamLayer(
	network Network, timeout time.Duration, self func() (string, string), memberIDAt func(string) string,
) *streamLayer {
	ctx, cancel := context.WithCancel(context.Background())
	s := &streamLayer{
		listener: network.Listen(ProtocolRaft), network: network, timeout: timeout, self: self, memberIDAt: memberIDAt,
		accepted: make(chan net.Conn), ctx: ctx, cancel: cancel,
	}
	s.running.Go(s.acceptLoop)
	return s
}

// acceptLoop runs each incoming handshake on its own goroutine, so that a slow one blocks no other.
func (s *streamLayer) acceptLoop() {
	for {
		c, err := s.listener.Accept()
		if err != nil {
			return
		}
		s.running.Go(func() {
			tracked := s.conns.add(c)
			if tracked == nil {
				return
			}
			if err := s.acceptHandshake(tracked); err != nil {
				_ = tracked.Close()
				return
			}
			select {
			case s.accepted <- tracked:
			case <-s.ctx.Done():
				_ = tracked.Close()
			}
		})
	}
}

// acceptHandshake reads a handshake and answers with one line: the reason for refusing it, or an empty line.
func (s *streamLayer) acceptHandshake(c net.Conn) error {
	if err := c.SetDeadline(time.Now().Add(s.timeout)); err != nil {
		return err
	}
	line, err := readLine(c)
	if err != nil {
		return err
	}
	var h handshake
	refusal := ""
	if err := json.Unmarshal(line, &h); err != nil {
		refusal = "not a greeting"
	} else if err := s.checkHandshake(h, c); err != nil {
		refusal = err.Error()
	}
	if _, err := c.Write([]byte(refusal + "\n")); err != nil {
		return err
	}
	if refusal != "" {
		return errors.New(refusal)
	}
	return c.SetDeadline(time.Time{})
}

func (s *streamLayer) checkHandshake(h handshake, c net.Conn) error {
	id, group := s.self()
	switch {
	case h.To != id:
		return fmt.Errorf("this is member %q, not %q", id, h.To)
	case group == "":
		return fmt.Errorf("member %q has not joined a cluster yet", id)
	case h.Group != group:
		return fmt.Errorf("member %q is of another cluster", id)
	}
	return verifyPeer(c, h.From)
}

// Accept returns the next connection that passed the handshake.
func (s *streamLayer) Accept() (net.Conn, error) {
	select {
	case c := <-s.accepted:
		return c, nil
	case <-s.ctx.Done():
		return nil, net.ErrClosed
	}
}

// Addr returns this member's address.
func (s *streamLayer) Addr() net.Addr { return memberAddr(s.network.Address()) }

// Dial connects to another member and performs the handshake.
func (s *streamLayer) Dial(to raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	if timeout <= 0 || timeout > s.timeout {
		timeout = s.timeout
	}
	ctx, cancel := context.WithTimeout(s.ctx, timeout)
	defer cancel()
	c, err := s.network.Dial(ctx, string(to), ProtocolRaft)
	if err != nil {
		return nil, err
	}
	tracked := s.conns.add(c)
	if tracked == nil {
		return nil, net.ErrClosed
	}
	if err := s.sendHandshake(tracked, string(to), timeout); err != nil {
		return nil, errors.Join(fmt.Errorf("member at %s: %w", to, err), tracked.Close())
	}
	return tracked, nil
}

func (s *streamLayer) sendHandshake(c net.Conn, to string, timeout time.Duration) error {
	if err := c.SetDeadline(time.Now().Add(timeout)); err != nil {
		return err
	}
	id, group := s.self()
	h := handshake{From: id, To: s.memberIDAt(to), Group: group}
	if err := verifyPeer(c, h.To); err != nil {
		return err
	}
	data, err := json.Marshal(h)
	if err != nil {
		return err
	}
	if _, err := c.Write(append(data, '\n')); err != nil {
		return err
	}
	refusal, err := readLine(c)
	if err != nil {
		return err
	}
	if len(refusal) > 0 {
		return errors.New(string(refusal))
	}
	return c.SetDeadline(time.Time{})
}

// Close ends the listener and every connection.
func (s *streamLayer) Close() error {
	s.cancel()
	err := s.listener.Close()
	s.conns.close()
	s.running.Wait()
	return err
}

// verifyPeer checks that the remote certificate belongs to the member id, if c exposes one.
func verifyPeer(c net.Conn, id string) error {
	if t, ok := c.(*trackedConn); ok {
		c = t.Conn
	}
	p, ok := c.(interface{ Peer() string })
	if !ok || p.Peer() == "" || p.Peer() == id {
		return nil
	}
	return fmt.Errorf("the certificate there is of %q, not of member %q", p.Peer(), id)
}

// readLine reads up to a newline without buffering, because the following bytes belong to raft.
func readLine(r io.Reader) ([]byte, error) {
	var line bytes.Buffer
	one := make([]byte, 1)
	for line.Len() < maxHandshakeBytes {
		if _, err := io.ReadFull(r, one); err != nil {
			return nil, err
		}
		if one[0] == '\n' {
			return line.Bytes(), nil
		}
		line.WriteByte(one[0])
	}
	return nil, bufio.ErrTooLong
}

// memberAddr is a member's advertised address as a net.Addr.
type memberAddr string

// Network implements net.Addr.
func (memberAddr) Network() string { return "novaplan" }

// String implements net.Addr.
func (a memberAddr) String() string { return string(a) }

// connSet tracks open connections so that they can be closed together.
type connSet struct {
	mu     sync.Mutex
	closed bool
	open   map[*trackedConn]struct{}
}

// trackedConn is a connection that leaves its connSet when it is closed.
type trackedConn struct {
	net.Conn
	set *connSet
}

// add tracks c. If the set is already closed, add closes c and returns nil.
func (cs *connSet) add(c net.Conn) *trackedConn {
	t := &trackedConn{Conn: c, set: cs}
	cs.mu.Lock()
	defer cs.mu.Unlock()
	if cs.closed {
		_ = c.Close()
		return nil
	}
	if cs.open == nil {
		cs.open = map[*trackedConn]struct{}{}
	}
	cs.open[t] = struct{}{}
	return t
}

// Close closes the connection.
func (t *trackedConn) Close() error {
	t.set.mu.Lock()
	delete(t.set.open, t)
	t.set.mu.Unlock()
	return t.Conn.Close()
}

func (cs *connSet) close() {
	cs.mu.Lock()
	cs.closed = true
	open := cs.open
	cs.open = nil
	cs.mu.Unlock()
	for t := range open {
		_ = t.Conn.Close()
	}
}
