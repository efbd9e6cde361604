// Package dial opens connections to a libvirtd over a unix socket, TCP, TLS or the user's ssh, and turns failures into
// advice for the user. It knows nothing of libvirt's RPC protocol.
//
// ParseURI parses a libvirt URI into an Endpoint, Libvirtd connects to it, and Loopback reaches another port on the
// same host.
package dial
