package tooltest

import (
	"net"
	"sync"
)

// reservations keeps connections from the collector, which would close them.
var reservations sync.Map

// ReserveAddress returns a TCP address on loopback for a server that starts later, or restarts. Nothing listens there,
// but a connection holds the port until this process ends, so the kernel gives it to no other test. The server must set
// SO_REUSEADDR, as Go does. Like httptest.NewServer, it panics if there is no port.
func ReserveAddress() string {
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	defer listener.Close()
	address := listener.Addr().String()
	reservations.Store(must(net.Dial("tcp", address)), must(listener.Accept()))
	return address
}

// ReservePort returns the port of a new ReserveAddress.
func ReservePort() string {
	_, port, _ := net.SplitHostPort(ReserveAddress()) // A listener's address has a port.
	return port
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
