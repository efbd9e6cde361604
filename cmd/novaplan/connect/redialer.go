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

// redialer connects a session that only reads to the process that has the record open and, once that has ended, to
// whoever answers then, as reach finds it: a command that looks is not to fail because an apply ended meanwhile.
type redialer struct {
	location Location
	first    func(context.Context) (net.Conn, error) // to the process that had the record open

	mu   sync.Mutex
	next *Session // since that process has ended
}

// dial is the client's dial.
func (h *redialer) dial(ctx context.Context) (net.Conn, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.next == nil {
		conn, err := h.first(ctx)
		if err == nil || !isNotListening(err) {
			return conn, err
		}
		// The session lives as long as the command, so no request's context may end it.
		if h.next, err = OpenReader(context.WithoutCancel(ctx), h.location); err != nil {
			return nil, err
		}
	}
	return h.next.dial(ctx)
}

// isNotListening reports whether no process serves the socket that was dialled.
func isNotListening(err error) bool {
	return errors.Is(err, os.ErrNotExist) || platform.IsErrno(err, syscall.ECONNREFUSED)
}

// close ends the session with whoever answered last.
func (h *redialer) close() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.next == nil {
		return nil
	}
	return h.next.Close()
}

// withRedial returns the session, going on with whoever has the record when the process it is to has ended.
func (s *Session) withRedial(p Location) *Session {
	s.Client.Close()
	h := &redialer{location: p, first: s.dial}
	return &Session{Client: client.New(h.dial), Peer: s.Peer, dial: h.dial, redialer: h}
}
