package platform

import (
	"errors"
	"net"
	"sync"
)

// Peer is the process at the other end of a local connection, as the kernel knows it.
type Peer struct {
	User string // for user.LookupId: a number, or a security identifier on Windows
	PID  int
	// Trusted says that it is run by the same user as this process, or by root. Both could read our memory anyway.
	Trusted bool
}

// ErrNotLocal says that a connection didn't come through a local socket.
var ErrNotLocal = errors.New("not a local connection")

// listener cleans up after itself, once: by a second Close the path may be another process's.
type listener struct {
	net.Listener
	cleanUp func()
	once    sync.Once
}

// Close stops listening.
func (l *listener) Close() error {
	defer l.once.Do(l.cleanUp)
	return l.Listener.Close()
}
