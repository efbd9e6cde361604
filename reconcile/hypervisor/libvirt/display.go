package libvirt

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/dial"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
)

// OpenDisplay implements hypervisor.Console. Displays have no login, so they listen on unix sockets, which are reached
// through libvirt. An adopted or patched one, or one that an earlier release has started, may be on the host's
// loopback. That is reached directly or through an ssh forward.
func (h *host) OpenDisplay(
	ctx context.Context, id string, protocol hypervisor.DisplayProtocol, rw io.ReadWriter,
) error {
	action := "open the display of domain " + id
	display, err := h.findDisplay(ctx, id, protocol)
	switch {
	case err != nil:
		return h.failRead(action, err)
	case display.Socket != "":
		err := h.spliceSocket(ctx, id, display.Socket, rw)
		return cmp.Or(ctx.Err(), h.failRead(action, err))
	case display.Port == 0:
		return h.failAs(action, hypervisor.ErrState, "it has no %s server now", protocol)
	}
	conn, err := dial.Loopback(ctx, h.endpoint, display.Port)
	if errors.Is(err, dial.ErrNoLoopback) {
		return h.failAs(action, hypervisor.ErrUnsupported, "%s listens on a port, which qemu+%s doesn't reach: "+
			"novaplan reboot or migrate moves it to a socket; if the guest is adopted or its display is patched, "+
			"give that <listen type='socket'/> first", protocol, h.endpoint.Transport)
	}
	if err != nil {
		return fmt.Errorf("host %s: %s: %w: %w", h.name, action, hypervisor.ErrUnreachable, err)
	}
	splice(ctx, conn, rw)
	return ctx.Err()
}

// findDisplay returns where a running domain's server listens. VNC gets a socket if its port is out of reach.
func (h *host) findDisplay(
	ctx context.Context, id string, protocol hypervisor.DisplayProtocol,
) (display domainxml.Display, err error) {
	dom, err := domainRef(id)
	if err != nil {
		return display, err
	}
	text, err := h.readXML(ctx, dom, 0)
	if err != nil {
		return display, err
	}
	display, err = domainxml.FindDisplay(text, protocol)
	if display.Port == 0 || protocol != hypervisor.VNC || reachesLoopback(h.endpoint) {
		return display, err
	}
	socket, err := h.addVNCSocket(ctx, dom)
	if errors.Is(err, hypervisor.ErrAborted) {
		h.opts.Logger.Debug("QEMU adds no VNC socket", "domain", id, "error", err)
		return display, nil
	}
	return domainxml.Display{Socket: socket}, err
}

func reachesLoopback(e dial.Endpoint) bool {
	return e.Transport == dial.TransportUnix || e.Transport == dial.TransportSSH
}

// withPrivateDisplays returns a domain's XML with displays that other users of its host can't reach. An adopted guest's
// displays are its owner's choice.
func withPrivateDisplays(text string, stamp hypervisor.Stamp) (string, error) {
	if stamp.Adopted {
		return text, nil
	}
	return domainxml.MoveDisplaysToSockets(text)
}

// noteDisplayPort sets Domain.DisplayPort from a persistent definition, and remembers it for the domain's next start.
func (h *host) noteDisplayPort(domain *hypervisor.Domain, definition domainxml.Dump) {
	domain.DisplayPort = definition.HasDisplayPort()
	if domain.DisplayPort {
		h.displayPorts.Store(domain.UUID, true)
	}
}

// closeKnownDisplayPorts costs no call unless the domain was seen with a port. A failure doesn't hold up the start.
func (h *host) closeKnownDisplayPorts(ctx context.Context, id string) {
	if _, known := h.displayPorts.LoadAndDelete(id); !known {
		return
	}
	if err := h.CloseDisplayPorts(ctx, id); err != nil {
		h.opts.Logger.Warn("the display may stay open to the host's users", "domain", id, "error", err)
	}
}

// CloseDisplayPorts implements hypervisor.DisplayPortCloser. It changes the displays alone, so even a late call can't
// bring back an old definition.
func (h *host) CloseDisplayPorts(ctx context.Context, id string) error {
	action := "close the display ports of domain " + id
	dom, err := domainRef(id)
	if err != nil {
		return h.failRead(action, err)
	}
	before, err := h.readDefinition(ctx, dom)
	if err != nil || !domainxml.ParseDump(before).HasDisplayPort() {
		return h.failRead(action, err)
	}
	text, err := domainxml.MoveDisplaysToSockets(before)
	if err == nil {
		text, err = domainxml.FollowChange(before, text, false)
	}
	if err != nil {
		return h.failAs(action, hypervisor.ErrRefused, "%v", err)
	}
	defer h.forgetDomain(dom)
	after := domainxml.ParseDump(text)
	err = h.do(ctx, func(rpc *golibvirt.Libvirt) error {
		for _, display := range after.Displays() {
			if err := rpc.DomainUpdateDeviceFlags(dom, display, golibvirt.DomainDeviceModifyConfig); err != nil {
				return err
			}
		}
		return nil
	})
	if baseline := after.Baseline(); err == nil && baseline.Facts != nil {
		err = h.setBaseline(ctx, dom, golibvirt.OptString{baseline.XML()}, golibvirt.DomainAffectConfig)
	}
	return h.failChange(action, err)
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
