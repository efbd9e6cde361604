package sim

import (
	"cmp"
	"context"
	"fmt"
	"io"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// OpenDisplay echoes its input, for VNC after a server's handshake. A SPICE client speaks first, and the echo of its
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
		if _, err := io.WriteString(rw, vncVersion); err != nil {
			return fmt.Errorf("%s: OpenDisplay: %w", c.name, err)
		}
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		if protocol != hypervisor.VNC || admitVNCViewer(rw) == nil {
			_, _ = io.Copy(writerOnly{rw}, readerOnly{rw})
		}
	}()
	select {
	case <-ended:
	case <-gone:
	case <-ctx.Done():
	}
	return ctx.Err()
}

const vncVersion = "RFB 003.008\n"

// admitVNCViewer continues the handshake of a server that has no password. It echoes input that is no VNC viewer's.
func admitVNCViewer(rw io.ReadWriter) error {
	version := make([]byte, len(vncVersion))
	n, err := rw.Read(version)
	if err != nil || string(version[:n]) != vncVersion {
		_, writeErr := rw.Write(version[:n])
		return cmp.Or(err, writeErr)
	}
	if _, err := rw.Write([]byte{1, 1}); err != nil { // One security type, which is "none".
		return err
	}
	if _, err := io.ReadFull(rw, version[:1]); err != nil {
		return err
	}
	_, err = rw.Write(make([]byte, 4))
	return err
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
