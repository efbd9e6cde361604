package api

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/novaplan/novaplan/cluster/api/internal/problem"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// ConsoleProtocol is the Upgrade token of a console connection.
const ConsoleProtocol = "novaplan-console/1"

func (h *Handler) registerConsoleRoutes() {
	register(h, operators(), huma.Operation{
		OperationID: "console", Method: http.MethodPost, Path: "/v1/console", Tags: []string{"look"},
		Summary:   "Connect to a serial port: after 101 the connection is its byte stream (" + ConsoleProtocol + ")",
		Responses: map[string]*huma.Response{"101": {Description: "The connection is the serial port now"}},
	}, h.openConsole)
}

type consoleInput struct {
	Address string `query:"address" required:"true"`
	Force   bool   `query:"force" doc:"disconnect whoever is connected"`
	Kind    string `query:"kind" enum:"serial,vnc,spice" default:"serial" doc:"the serial port, the VNC server, or one channel of the SPICE server"`
	Back    int64  `query:"back" minimum:"0" maximum:"1048576" doc:"of a serial port: first the last so many bytes that it said before"`
}

// openConsole turns the connection into a byte stream to an instance's serial port or VNC server.
func (h *Handler) openConsole(ctx context.Context, req *consoleInput) (*huma.StreamResponse, error) {
	address, err := spec.ParseAddress(req.Address)
	if err != nil {
		return nil, &wire.Error{Code: CodeInvalid, Message: err.Error()}
	}
	if h.Consoles == nil {
		return nil, h.readOnlyError()
	}
	if _, ok := h.Planner.State().Instances.Get(string(address)); !ok {
		return nil, &wire.Error{
			Code: CodeNotFound, Message: fmt.Sprintf("%s runs nowhere; novaplan status lists what does", address),
		}
	}
	h.audit(ctx, state.Note{Kind: "console", Address: address, Message: "console opened"})
	return &huma.StreamResponse{Body: func(hc huma.Context) {
		_, w := humago.Unwrap(hc)
		if req.Kind != "serial" {
			h.serveDisplay(ctx, w, address, req.Kind)
			return
		}
		h.upgradeConnection(ctx, w, func(ctx context.Context, stream *consoleStream) error {
			if err := h.writeScrollback(ctx, stream, address, req.Back); err != nil {
				return err
			}
			return h.Consoles.Console(ctx, address, stream, req.Force)
		}, "")
	}}, nil
}

// serveDisplay connects the client to a VNC server and names the other viewers in a header. A client counts as a viewer
// only once it sends data; until then it may just be probing for a display.
func (h *Handler) serveDisplay(ctx context.Context, w http.ResponseWriter, address spec.Address, kind string) {
	connect := h.Consoles.Display
	if kind == "spice" {
		connect = h.Consoles.SPICE
	}
	header := ""
	if others := h.viewers.names(address); others != "" {
		header = wire.ViewersHeader + ": " + others + "\r\n"
	}
	h.upgradeConnection(ctx, w, func(ctx context.Context, stream *consoleStream) error {
		name := callOf(ctx).caller.String()
		var counted atomic.Bool
		stream.onInput = func() {
			if counted.CompareAndSwap(false, true) {
				h.viewers.join(address, name)
			}
		}
		defer func() {
			if counted.Swap(true) {
				h.viewers.leave(address, name)
			}
		}()
		err := connect(ctx, address, stream)
		if stream.wrote.Load() {
			return nil // an error text would corrupt the VNC stream
		}
		return err
	}, header)
}

// writeScrollback writes the guest's earlier console output. If the host can't supply it, the console opens anyway.
func (h *Handler) writeScrollback(ctx context.Context, w io.Writer, address spec.Address, limit int64) error {
	if limit == 0 {
		return nil
	}
	log, err := h.Consoles.ConsoleLog(ctx, address, limit)
	if err != nil {
		_, err = fmt.Fprintf(w, "novaplan: what it said before can't be read: %v\r\n", err)
		return err
	}
	_, err = w.Write(log)
	return err
}

// upgradeConnection takes over the connection, answers 101 with the extra header lines, and runs serve. If serve
// returns an error, it is written to the client as text.
func (h *Handler) upgradeConnection(
	ctx context.Context, w http.ResponseWriter, serve func(context.Context, *consoleStream) error, header string,
) {
	conn, buffered, err := http.NewResponseController(w).Hijack()
	if errors.Is(err, http.ErrNotSupported) {
		err = &wire.Error{Code: CodeInvalid, Message: "a console takes over its connection: ask for it over HTTP/1.1"}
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
	if err := serve(ctx, stream); err != nil {
		_, _ = fmt.Fprintf(conn, "\r\nnovaplan: %v\r\n", err)
	}
}

// consoleStream ends the console when the client goes away.
type consoleStream struct {
	net.Conn
	buffered *bufio.Reader
	cancel   context.CancelFunc
	wrote    atomic.Bool
	onInput  func() // called when the client has sent data; may be nil
}

func (c *consoleStream) Write(p []byte) (int, error) {
	c.wrote.Store(true)
	return c.Conn.Write(p)
}

func (c *consoleStream) Read(p []byte) (int, error) {
	n, err := c.buffered.Read(p)
	if err != nil {
		c.cancel()
	}
	if n > 0 && c.onInput != nil {
		c.onInput()
	}
	return n, err
}

var _ io.ReadWriter = (*consoleStream)(nil)

// displayViewers tracks who is connected to VNC displays through this member.
type displayViewers struct {
	mu         sync.Mutex
	byInstance map[spec.Address][]string // callers' names, one for each connection
}

// names returns the distinct viewers of an instance's display as a header value.
func (v *displayViewers) names(a spec.Address) string {
	v.mu.Lock()
	defer v.mu.Unlock()
	names := slices.Clone(v.byInstance[a])
	slices.Sort(names)
	plain := func(r rune) rune {
		if r < ' ' || r > '~' {
			return '?'
		}
		return r
	}
	return strings.Map(plain, strings.Join(slices.Compact(names), ", "))
}

func (v *displayViewers) join(a spec.Address, name string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.byInstance == nil {
		v.byInstance = map[spec.Address][]string{}
	}
	v.byInstance[a] = append(v.byInstance[a], name)
}

func (v *displayViewers) leave(a spec.Address, name string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if i := slices.Index(v.byInstance[a], name); i >= 0 {
		v.byInstance[a] = slices.Delete(v.byInstance[a], i, i+1)
	}
	if len(v.byInstance[a]) == 0 {
		delete(v.byInstance, a)
	}
}
