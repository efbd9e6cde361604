package libvirt

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/dial"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
)

// OpenDisplay implements hypervisor.Console. Displays have no login, so they listen only on their host's loopback
// interface. They are reached directly on a local host, and through an ssh forward on a remote one.
func (h *host) OpenDisplay(
	ctx context.Context, id string, protocol hypervisor.DisplayProtocol, rw io.ReadWriter,
) error {
	action := "open the display of domain " + id
	port, err := h.displayPort(ctx, id, protocol)
	switch {
	case err != nil:
		return h.failRead(action, err)
	case port <= 0:
		return h.failAs(action, hypervisor.ErrState, "it has no %s server now", protocol)
	}
	conn, err := dial.Loopback(ctx, h.endpoint, port)
	if errors.Is(err, dial.ErrNoLoopback) {
		return h.failAs(action, hypervisor.ErrUnsupported,
			"%s listens on the host's loopback, and %s leads only to libvirt: use a qemu+ssh URI",
			protocol, h.endpoint.Transport)
	}
	if err != nil {
		return fmt.Errorf("host %s: %s: %w: %w", h.name, action, hypervisor.ErrUnreachable, err)
	}
	splice(ctx, conn, rw)
	return ctx.Err()
}

// displayPort returns the port of a running domain's server for the protocol, 0 or less when it has none.
func (h *host) displayPort(ctx context.Context, id string, protocol hypervisor.DisplayProtocol) (int, error) {
	dom, err := domainRef(id)
	if err != nil {
		return 0, err
	}
	text, err := h.readXML(ctx, dom, 0)
	if err != nil {
		return 0, err
	}
	return domainxml.DisplayPort(text, protocol)
}

// splice copies both ways until one end is done, and closes conn.
func splice(ctx context.Context, conn net.Conn, rw io.ReadWriter) {
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	done := make(chan struct{}, 2)
	go func() { _, _ = io.Copy(conn, rw); done <- struct{}{} }()
	go func() { _, _ = io.Copy(rw, conn); done <- struct{}{} }()
	<-done
}
