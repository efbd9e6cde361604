package sim

import (
	"context"
	"fmt"
	"io"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// OpenDisplay echoes its input, for VNC after a server's greeting. A SPICE client speaks first, and the echo of its
// link message begins as a server's reply does. OpenDisplay may leave a goroutine blocked in rw.Read.
func (c *conn) OpenDisplay(
	ctx context.Context, uuid string, protocol hypervisor.DisplayProtocol, rw io.ReadWriter,
) error {
	gone, err := call(ctx, c, "OpenDisplay", func(*txn) (chan struct{}, error) {
		return c.host.watchDisplay(uuid, protocol)
	})
	if err != nil {
		return err
	}
	if protocol == hypervisor.VNC {
		if _, err := io.WriteString(rw, "RFB 003.008\n"); err != nil {
			return fmt.Errorf("%s: OpenDisplay: %w", c.name, err)
		}
	}
	ended := make(chan struct{})
	go func() { _, _ = io.Copy(writerOnly{rw}, readerOnly{rw}); close(ended) }()
	select {
	case <-ended:
	case <-gone:
	case <-ctx.Done():
	}
	return ctx.Err()
}

// watchDisplay checks that a guest serves the protocol, and returns a channel that is closed when it stops or leaves.
func (h *host) watchDisplay(uuid string, protocol hypervisor.DisplayProtocol) (chan struct{}, error) {
	d, err := h.findDomain(uuid)
	if err != nil {
		return nil, err
	}
	if err := d.requireGuest(); err != nil {
		return nil, err
	}
	if protocol == hypervisor.SPICE && !d.currentDef().SPICE {
		return nil, fmt.Errorf("%w: it has no SPICE server now", hypervisor.ErrState)
	}
	h.displays = orEmpty(h.displays)
	if h.displays[uuid] == nil {
		h.displays[uuid] = make(chan struct{})
	}
	return h.displays[uuid], nil
}

// disconnectViewers ends all connections to a guest's display.
func (h *host) disconnectViewers(uuid string) {
	if gone := h.displays[uuid]; gone != nil {
		delete(h.displays, uuid)
		close(gone)
	}
}

// checkDisplay refuses SPICE on a host whose capabilities say that it has none.
func (h *host) checkDisplay(def *hypervisor.Definition) error {
	if def.SPICE && h.target.Capabilities["spice"] == "false" {
		return fmt.Errorf("domain %s: %w: the QEMU of %s has no SPICE", def.Name, hypervisor.ErrRefused, h.name)
	}
	return nil
}
