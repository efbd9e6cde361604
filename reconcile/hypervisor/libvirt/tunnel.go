package libvirt

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path"
	"strings"
	"sync/atomic"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/nbd"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
)

// tunnel connects to a unix socket of the domain id, inside a connection to libvirt. It copies what arrives to
// received, until the server hangs up or send returns.
//
// libvirt's own calls for sockets pass a file descriptor, which no network carries. It does stream the socket of a
// channel, so a paused connector domain names the socket as its channel. libvirtd itself connects to it, and the stream
// outlives the connector, which is destroyed at once.
func (h *host) tunnel(ctx context.Context, id, socket string, received *streamWriter, send func(*session) error) error {
	began := time.Now()
	return h.onSpare(ctx, forTunnels, func(s *session) error {
		stop := context.AfterFunc(ctx, func() { s.close(ctx.Err()) })
		connector, err := h.startConnector(ctx, s, id, socket)
		if err == nil {
			err = h.streamChannel(ctx, s, connector, received, send)
		}
		if !stop() {
			return &lostError{endOfWait(ctx, began)}
		}
		return s.classify(err)
	})
}

// connectorGrace is the least time between the end of a connector and that of its stream. Calls that have waited for the
// connector's lock free it just after it is destroyed, and libvirtd deadlocks if the stream ends at that moment (seen
// with 9.0, in virChrdevFree). Nothing tells when they are done.
const connectorGrace = 100 * time.Millisecond

// streamChannel leaves the session open only if that can carry the next stream.
func (h *host) streamChannel(
	ctx context.Context, s *session, connector golibvirt.Domain, received *streamWriter, send func(*session) error,
) error {
	received.onError = func(err error) { s.close(err) }
	ended, sent := make(chan error, 1), make(chan error, 1)
	go func() {
		ended <- s.stream(func(rpc *golibvirt.Libvirt) error {
			return rpc.DomainOpenChannel(connector, golibvirt.OptString{domainxml.ConnectorChannel}, received, 0)
		})
	}()
	select {
	case err := <-ended:
		if err == nil {
			s.close(errClosed)
		}
		return err
	case <-s.conn.StreamOpened():
	}
	go func() { sent <- send(s) }() // QEMU allows a handshake only ten seconds.
	// A client that doesn't read would hold up the answer on the stream's own connection.
	if err := h.do(ctx, func(rpc *golibvirt.Libvirt) error { return rpc.DomainDestroy(connector) }); err != nil {
		return err
	}
	pause(ctx, connectorGrace)
	select {
	case <-ended: // libvirt reports a server that hangs up as an error.
		s.close(errClosed)
	case <-sent:
		s.finishStream()
		select {
		case <-ended:
		case <-s.done():
		}
	case <-s.done():
	}
	return nil
}

// startConnector waits for its turn, because libvirt locks a socket for one connector at a time. All connectors of a
// guest have one name, which also leaves only one log file.
func (h *host) startConnector(ctx context.Context, s *session, id, socket string) (golibvirt.Domain, error) {
	platform, err := readProbePlatform(s.rpc)
	if err != nil {
		return golibvirt.Domain{}, err
	}
	text := domainxml.ConnectorXML("np-display-"+id[:8], socket, platform.Arch, platform.Security)
	for deadline := time.Now().Add(h.opts.CallTimeout); ; {
		dom, err := s.rpc.DomainCreateXML(text, golibvirt.DomainStartPaused|golibvirt.DomainStartAutodestroy)
		if err == nil {
			h.hasConnected.Store(true)
		}
		taken := reply.HasCode(err, golibvirt.ErrOperationFailed, golibvirt.ErrOperationInvalid)
		if !taken || time.Now().After(deadline) || !pause(ctx, progressInterval/5) {
			return dom, err
		}
	}
}

// privateSocket returns a path in an active domain's private folder. Its QEMU may listen there under every security
// policy, and the folder is deleted when the domain stops.
func (h *host) privateSocket(ctx context.Context, dom golibvirt.Domain, name string) (string, error) {
	return query(ctx, h, func(rpc *golibvirt.Libvirt) (string, error) { return monitor{rpc, dom}.privateSocket(name) })
}

func (m monitor) privateSocket(name string) (string, error) {
	var chardevs []struct{ Label, Filename string }
	if err := m.execute("query-chardev", arguments{}, &chardevs); err != nil {
		return "", err
	}
	for _, c := range chardevs {
		if file, ok := strings.CutPrefix(c.Filename, "unix:"); ok && c.Label == "charmonitor" {
			return path.Join(path.Dir(file), name), nil
		}
	}
	return "", fmt.Errorf("%w: QEMU names no folder for its sockets", hypervisor.ErrAborted)
}

// withExport calls fn with a disk that the QEMU of the domain id serves on a unix socket. The client's calls fail once
// ctx ends, the host is lost, or QEMU has long been silent. fn itself may take any time.
func (h *host) withExport(
	ctx context.Context, id, socket, export string, contexts []string, fn func(*nbd.Client) error,
) error {
	patience := h.opts.stretch(flushPatience)
	return h.withExportWithin(ctx, exportLimits{patience, patience}, id, socket, export, contexts, fn)
}

// withExportWithin is withExport with other limits for QEMU's silence.
func (h *host) withExportWithin(
	ctx context.Context, limits exportLimits, id, socket, export string, contexts []string, fn func(*nbd.Client) error,
) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	near, far := net.Pipe()
	received, closed := newStreamWriter(far, nil), make(chan struct{})
	var used atomic.Pointer[session]
	go func() {
		defer close(closed)
		defer far.Close()
		err := h.tunnel(ctx, id, socket, received, func(s *session) error {
			used.Store(s)
			return s.conn.SendToStream(far)
		})
		if s := used.Load(); err == nil && s != nil && s.conn.Err() != nil && !errors.Is(s.conn.Err(), errClosed) {
			err = &lostError{s.conn.Err()}
		}
		if err != nil {
			cancel(err)
		}
	}()
	defer func() { _, _ = near.Close(), <-closed }()
	var opened atomic.Pointer[nbd.Client]
	go func() {
		limit := func() time.Duration { return limits.at(opened.Load()) }
		if silence := awaitSilence(ctx, h.opts.TransferIdle, received.transferred, limit); silence > 0 {
			cancel(errSilentQEMU(silence))
		}
	}()
	client, err := nbd.Open(near, export, contexts...)
	if err == nil {
		opened.Store(client)
		err = fn(client)
	}
	switch {
	case err != nil && ctx.Err() != nil:
		return context.Cause(ctx)
	case errors.Is(err, nbd.ErrNoSpace):
		return fmt.Errorf("%w: %w", hypervisor.ErrNoSpace, err)
	case errors.Is(err, nbd.ErrFailed):
		return fmt.Errorf("%w: %w", hypervisor.ErrAborted, err)
	}
	return err
}

func errSilentQEMU(silence time.Duration) error {
	return fmt.Errorf("%w: QEMU has not answered for %s: check the disk's storage", hypervisor.ErrAborted, silence)
}

// exportLimits are how long QEMU may be silent while it owes an answer.
type exportLimits struct{ request, flush time.Duration }

// at returns the limit for what a client is waiting for, or 0 if it waits for nothing. A nil client is still opening.
func (l exportLimits) at(c *nbd.Client) time.Duration {
	switch {
	case c == nil || c.IsFlushing():
		return l.flush
	case c.IsWaiting():
		return l.request
	}
	return 0
}

// awaitSilence looks at each interval, and returns how long no byte has been received once that reaches the limit. It
// returns 0 if ctx ends first.
func awaitSilence(
	ctx context.Context, interval time.Duration, received func() int64, limit func() time.Duration,
) (silence time.Duration) {
	for last, wasOwed := int64(0), true; pause(ctx, interval); {
		now, most := received(), limit()
		if silence += interval; now != last || !wasOwed { // Its request may have been sent a moment ago.
			silence = 0
		}
		if last, wasOwed = now, most > 0; wasOwed && silence >= most {
			return silence
		}
	}
	return 0
}
