package main

import (
	"context"
	"errors"
	"net"
	"os"
	"sync"
	"syscall"

	"github.com/novaplan/novaplan/internal/platform"
)

// heir connects a session that only reads to the process that has the record open and, once that has ended, to whoever
// answers then, as reach finds it: a command that looks is not to fail because an apply ended meanwhile.
type heir struct {
	place place
	first func(context.Context) (net.Conn, error) // to the process that had the record open

	mu   sync.Mutex
	next *session // since that process has ended
}

// connect is the client's dial.
func (h *heir) connect(ctx context.Context) (net.Conn, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.next == nil {
		conn, err := h.first(ctx)
		if err == nil || !nobodyThere(err) {
			return conn, err
		}
		// The session lives as long as the command, so no request's context may end it.
		if h.next, err = reach(context.WithoutCancel(ctx), h.place); err != nil {
			return nil, err
		}
	}
	return h.next.connect(ctx)
}

// nobodyThere reports whether no process serves the socket that was dialled.
func nobodyThere(err error) bool {
	return errors.Is(err, os.ErrNotExist) || platform.IsErrno(err, syscall.ECONNREFUSED)
}

// close ends the session with whoever answered last.
func (h *heir) close() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.next == nil {
		return nil
	}
	return h.next.close()
}
