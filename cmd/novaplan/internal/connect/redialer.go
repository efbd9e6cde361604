package connect

import (
	"context"
	"errors"
	"net"
	"os"
	"sync"
	"syscall"

	"github.com/novaplan/novaplan/cluster/api/client"
	"github.com/novaplan/novaplan/internal/platform"
)

// redialer keeps a read-only session working after the process that held the record has exited, by calling OpenReader
// again. A status command must not fail because an apply has just ended.
type redialer struct {
	location Location
	first    func(context.Context) (net.Conn, error) // dials the process that held the record at first

	mu   sync.Mutex
	next *Session // the replacement, once that process has exited
}

// dial is the dial function of the session's client.
func (r *redialer) dial(ctx context.Context) (net.Conn, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.next == nil {
		conn, err := r.first(ctx)
		if err == nil || !isNotListening(err) {
			return conn, err
		}
		// The session lives as long as the command, so no request's context may end it.
		r.next, err = OpenReader(context.WithoutCancel(ctx), r.location)
		if err != nil {
			return nil, err
		}
	}
	return r.next.dial(ctx)
}

// isNotListening reports whether no process serves the socket that was dialled.
func isNotListening(err error) bool {
	return errors.Is(err, os.ErrNotExist) || platform.IsErrno(err, syscall.ECONNREFUSED)
}

// close closes the replacement session, if there is one.
func (r *redialer) close() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.next == nil {
		return nil
	}
	return r.next.Close()
}

// withRedial returns a replacement for s that reconnects when its peer exits.
func (s *Session) withRedial(loc Location) *Session {
	s.Client.Close()
	h := &redialer{location: loc, first: s.dial}
	return &Session{Client: client.New(h.dial), Peer: s.Peer, dial: h.dial, redialer: h}
}
