package transport

import (
	"context"
	"net"
)

// network is the interface that package cluster requires of a port. It is repeated here because this package doesn't
// import cluster.
type network interface {
	Address() string
	Listen(protocol string) net.Listener
	Dial(ctx context.Context, address, protocol string) (net.Conn, error)
}

var _ network = (*Port)(nil)
