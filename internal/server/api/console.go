package api

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/problem"
	"github.com/novaplan/novaplan/spec"
)

// ConsoleProtocol is the Upgrade token of a console connection.
const ConsoleProtocol = "novaplan-console/1"

// The kinds of consoles.
const (
	kindSerial = "serial"
	kindVNC    = "vnc"
	kindSPICE  = "spice"
)

func (h *Handler) registerConsoleRoutes() {
	h.registerBrowserConsoleRoutes()
	h.registerPasswordRoute()
	register(h, operators().forStacks(), huma.Operation{
		OperationID: "console", Method: http.MethodPost, Path: "/v1/console", Tags: []string{"look"},
		Summary:   "Connect to a serial port: after 101 the connection is its byte stream (" + ConsoleProtocol + ")",
		Responses: map[string]*huma.Response{"101": {Description: "The connection is the serial port now"}},
	}, h.openConsole)
}

type consoleInput struct {
	Address string `query:"address" required:"true"`
	Force   bool   `query:"force" doc:"disconnect whoever is connected"`
	Kind    string `query:"kind" enum:"serial,vnc,spice" default:"serial" doc:"the serial port, the VNC server, or one channel of the SPICE server"`
	Back    int64  `query:"back" minimum:"0" maximum:"1048576" doc:"of a serial port: bytes of earlier output to send first"`
}

// openConsole turns the connection into a byte stream to an instance's serial port or display.
func (h *Handler) openConsole(ctx context.Context, req *consoleInput) (*huma.StreamResponse, error) {
	instance, err := h.findConsoleInstance(ctx, req.Address)
	if err != nil {
		return nil, err
	}
	if req.Kind == kindSerial {
		// After the upgrade a silent host looks like a silent guest, so the host must first answer any question.
		if _, err := h.Consoles.HasSPICE(ctx, instance.Address); err != nil {
			return nil, fmt.Errorf("console of %s: %w", instance.Address, err)
		}
	}
	console := consoleKey{Address: string(instance.Address), Kind: req.Kind}
	visitor := visitorOf(ctx, "")
	if req.Kind != kindSPICE || h.viewers.Announce(console, visitor) { // SPICE connects once for each channel
		h.audit(ctx, state.Note{Kind: "console", Address: instance.Address, Message: "console opened"})
	}
	return &huma.StreamResponse{Body: func(hc huma.Context) {
		_, w := humago.Unwrap(hc)
		if req.Kind != kindSerial {
			h.serveDisplay(ctx, w, console, req)
			return
		}
		h.upgradeConnection(ctx, w, func(ctx context.Context, stream *consoleStream) error {
			leave := h.viewers.Join(console, visitor)
			defer leave(nil)
			return h.attachConsole(ctx, instance.Address, req, stream)
		}, "")
	}}, nil
}

// findConsoleInstance returns the instance whose console a request names.
func (h *Handler) findConsoleInstance(ctx context.Context, text string) (*state.Instance, error) {
	address, err := scopeOf(ctx).ParseAddress(text)
	if err != nil {
		return nil, err
	}
	if h.Consoles == nil {
		return nil, h.readOnlyError()
	}
	instance, ok := h.Planner.State().Instances.Get(string(address))
	if !ok || !scopeOf(ctx).Widest().Owns(address) {
		return nil, &wire.Error{
			Code: wire.CodeNotFound, Message: fmt.Sprintf("%s runs nowhere; `novaplan status` lists what does", address),
		}
	}
	return instance, nil
}

func visitorOf(ctx context.Context, window string) consoleUser {
	return consoleUser{Name: callOf(ctx).caller.String(), Window: window}
}

// attachConsole copies between rw and the requested console until either ends.
func (h *Handler) attachConsole(ctx context.Context, address spec.Address, req *consoleInput, rw io.ReadWriter) error {
	switch req.Kind {
	case kindVNC:
		return h.Consoles.Display(ctx, address, rw)
	case kindSPICE:
		return h.Consoles.SPICE(ctx, address, rw)
	}
	if err := h.writeScrollback(ctx, rw, address, req.Back); err != nil {
		return err
	}
	return h.Consoles.Console(ctx, address, rw, req.Force)
}

// serveDisplay connects the client to a display and names the other viewers in a header. A client counts as a viewer
// only once it sends data; until then it may just be probing for a display.
func (h *Handler) serveDisplay(
	ctx context.Context, w http.ResponseWriter, console consoleKey, req *consoleInput,
) {
	h.upgradeConnection(ctx, w, func(ctx context.Context, stream *consoleStream) error {
		stream.onInput = sync.OnceFunc(func() {
			leave := h.viewers.Join(console, visitorOf(ctx, ""))
			context.AfterFunc(ctx, func() { leave(nil) })
		})
		err := h.attachConsole(ctx, spec.Address(console.Address), req, stream)
		if stream.wrote.Load() {
			return nil // an error text would corrupt the display's stream
		}
		return err
	}, formatViewersHeader(h.viewers.Status(console, consoleUser{}).Others))
}

// formatViewersHeader returns the header line that names a display's viewers, or "" if there are none.
func formatViewersHeader(names []string) string {
	if len(names) == 0 {
		return ""
	}
	plain := func(r rune) rune {
		if r < ' ' || r > '~' {
			return '?'
		}
		return r
	}
	return wire.ViewersHeader + ": " + strings.Map(plain, strings.Join(names, ", ")) + "\r\n"
}

// writeScrollback writes the guest's earlier console output. If the host can't supply it, the console opens anyway.
func (h *Handler) writeScrollback(ctx context.Context, w io.Writer, address spec.Address, limit int64) error {
	if limit == 0 {
		return nil
	}
	log, err := h.Consoles.ConsoleLog(ctx, address, limit)
	if err != nil {
		_, err = fmt.Fprintf(w, "novaplan: the console log can't be read: %v\r\n", h.redactError(ctx, err))
		return err
	}
	_, err = w.Write(log)
	return err
}

// upgradeConnection takes over the connection, answers 101 with the extra header lines, and runs serve. If serve
// fails while the client is still there, the reason is written to the client as text.
func (h *Handler) upgradeConnection(
	ctx context.Context, w http.ResponseWriter, serve func(context.Context, *consoleStream) error, header string,
) {
	conn, buffered, err := http.NewResponseController(w).Hijack()
	if errors.Is(err, http.ErrNotSupported) {
		err = &wire.Error{Code: wire.CodeInvalid, Message: "a console takes over its connection: ask for it over HTTP/1.1"}
	}
	if err != nil {
		problem.Write(w, fmt.Errorf("console: %w", err), requestIDOf(ctx))
		return
	}
	defer conn.Close()
	if _, err := fmt.Fprintf(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: %s\r\n%s\r\n",
		ConsoleProtocol, header); err != nil {
		return
	}
	ctx, cancel := h.watchCredentials(context.WithoutCancel(ctx))
	defer cancel()
	stream := &consoleStream{Conn: conn, buffered: buffered.Reader, cancel: cancel}
	err = serve(ctx, stream)
	// A client that has left may still be reading: TLS announces the end before it closes the socket.
	if err == nil || stream.left.Load() {
		return
	}
	_, _ = fmt.Fprintf(conn, "\r\nnovaplan: %v\r\n", cmp.Or(context.Cause(ctx), h.redactError(ctx, err)))
}

// consoleStream ends the console when the client goes away.
type consoleStream struct {
	net.Conn
	buffered *bufio.Reader
	cancel   context.CancelFunc
	wrote    atomic.Bool
	left     atomic.Bool // the client has ended its side
	onInput  func()      // called when the client has sent data; may be nil
}

func (c *consoleStream) Write(p []byte) (int, error) {
	c.wrote.Store(true)
	return c.Conn.Write(p)
}

func (c *consoleStream) Read(p []byte) (int, error) {
	n, err := c.buffered.Read(p)
	if err != nil {
		c.left.Store(true)
		c.cancel()
	}
	if n > 0 && c.onInput != nil {
		c.onInput()
	}
	return n, err
}

var _ io.ReadWriter = (*consoleStream)(nil)
