package api

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync/atomic"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// ConsoleProtocol is the Upgrade token of a console connection.
const ConsoleProtocol = "novaplan-console/1"

func (h *Handler) consoleRoutes() {
	register(h, operators(), huma.Operation{
		OperationID: "console", Method: http.MethodPost, Path: "/v1/console", Tags: []string{"look"},
		Summary:   "Connect to a serial port: after 101 the connection is its byte stream (" + ConsoleProtocol + ")",
		Responses: map[string]*huma.Response{"101": {Description: "The connection is the serial port now"}},
	}, h.console)
}

type consoleInput struct {
	Address string `query:"address" required:"true"`
	Force   bool   `query:"force" doc:"disconnect whoever is connected"`
	Kind    string `query:"kind" enum:"serial,vnc" default:"serial" doc:"the serial port, or the VNC server of the display"`
	Back    int64  `query:"back" minimum:"0" maximum:"1048576" doc:"of a serial port: first the last so many bytes that it said before"`
}

// console turns the connection into the serial port's byte stream.
func (h *Handler) console(ctx context.Context, req *consoleInput) (*huma.StreamResponse, error) {
	address, err := spec.ParseAddress(req.Address)
	if err != nil {
		return nil, &wire.Error{Code: CodeInvalid, Message: err.Error()}
	}
	if h.Consoles == nil {
		return nil, h.readOnly()
	}
	if _, ok := h.Planner.State().Instances.Get(string(address)); !ok {
		return nil, &wire.Error{
			Code: CodeNotFound, Message: fmt.Sprintf("%s runs nowhere; novaplan status lists what does", address),
		}
	}
	h.note(ctx, state.Note{Kind: "console", Address: address, Message: "console opened"})
	return &huma.StreamResponse{Body: func(hc huma.Context) {
		_, w := humago.Unwrap(hc)
		if req.Kind == "vnc" {
			h.display(ctx, w, address)
			return
		}
		h.connect(ctx, w, func(ctx context.Context, stream *consoleStream) error {
			if err := h.scrollBack(ctx, stream, address, req.Back); err != nil {
				return err
			}
			return h.Consoles.Console(ctx, address, stream, req.Force)
		}, true, "")
	}}, nil
}

// display turns the connection into that to a VNC server, and says who else has one. Who says nothing only asks whether
// there is one.
func (h *Handler) display(ctx context.Context, w http.ResponseWriter, address spec.Address) {
	header := ""
	if others := h.watching.names(address); others != "" {
		header = wire.ViewersHeader + ": " + others + "\r\n"
	}
	h.connect(ctx, w, func(ctx context.Context, stream *consoleStream) error {
		name := callOf(ctx).caller.String()
		var counted atomic.Bool
		stream.said = func() {
			if counted.CompareAndSwap(false, true) {
				h.watching.join(address, name)
			}
		}
		defer func() {
			if counted.Swap(true) {
				h.watching.leave(address, name)
			}
		}()
		return h.Consoles.Display(ctx, address, stream)
	}, false, header)
}

// scrollBack shows what a guest said before. A host that doesn't tell keeps nobody from the console.
func (h *Handler) scrollBack(ctx context.Context, w io.Writer, address spec.Address, most int64) error {
	if most == 0 {
		return nil
	}
	log, err := h.Consoles.ConsoleLog(ctx, address, most)
	if err != nil {
		_, err = fmt.Fprintf(w, "novaplan: what it said before can't be read: %v\r\n", err)
		return err
	}
	_, err = w.Write(log)
	return err
}

// connect hands the connection over to serve. A stream of text ends with what went wrong, any other one is that when
// nothing else came.
func (h *Handler) connect(
	ctx context.Context, w http.ResponseWriter, serve func(context.Context, *consoleStream) error, text bool,
	header string,
) {
	conn, buffered, err := http.NewResponseController(w).Hijack()
	if errors.Is(err, http.ErrNotSupported) {
		err = &wire.Error{Code: CodeInvalid, Message: "a console takes over its connection: ask for it over HTTP/1.1"}
	}
	if err != nil {
		fail(w, fmt.Errorf("console: %w", err), requestOf(ctx))
		return
	}
	defer conn.Close()
	if _, err := fmt.Fprintf(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: %s\r\n%s\r\n",
		ConsoleProtocol, header); err != nil {
		return
	}
	ctx, cancel := h.whileIn(context.WithoutCancel(ctx))
	defer cancel()
	stream := &consoleStream{Conn: conn, buffered: buffered.Reader, gone: cancel}
	err = serve(ctx, stream)
	if err != nil && (text || !stream.wrote.Load()) {
		_, _ = fmt.Fprintf(conn, "\r\nnovaplan: %v\r\n", err)
	}
}

// consoleStream ends the console when the client goes away.
type consoleStream struct {
	net.Conn
	buffered *bufio.Reader
	gone     context.CancelFunc
	wrote    atomic.Bool
	said     func() // when the client has said something; nil: nobody wants to know
}

func (c *consoleStream) Write(p []byte) (int, error) {
	c.wrote.Store(true)
	return c.Conn.Write(p)
}

func (c *consoleStream) Read(p []byte) (int, error) {
	n, err := c.buffered.Read(p)
	if err != nil {
		c.gone()
	}
	if n > 0 && c.said != nil {
		c.said()
	}
	return n, err
}

var _ io.ReadWriter = (*consoleStream)(nil)
