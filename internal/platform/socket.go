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
	// Trusted means that the peer runs as this process's user or as root. Both could read its memory anyway.
	Trusted bool
}

// ErrNotLocal says that a connection didn't come through a local socket.
var ErrNotLocal = errors.New("not a local connection")

// listener removes its files on the first Close only, because the path may later belong to another process.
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
