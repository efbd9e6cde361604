package api

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/auth"
	"github.com/novaplan/novaplan/spec"
)

// spiceProbeWait limits how long a host may take to say whether a domain has SPICE.
const spiceProbeWait = 10 * time.Second

// The holder of a console link may begin linkVisitBurst visits at once, and one more every linkVisitEvery. Each is an
// entry in the bounded history. A reconnection continues its visit.
const (
	linkVisitBurst = 60
	linkVisitEvery = time.Minute
)

// maxSessionSockets limits the connections to hosts that one session holds. SPICE takes one for each channel.
const maxSessionSockets = 64

func (h *Handler) registerBrowserConsoleRoutes() {
	register(h, consoleUsers().forStacks(), huma.Operation{
		OperationID: "consoles", Method: http.MethodGet, Path: "/v1/console", Tags: []string{"look"},
		Summary: "List an instance's consoles and who has them open",
	}, h.listConsoles)
	register(h, consoleUsers().forStacks(), huma.Operation{
		OperationID: "console-socket", Method: http.MethodGet, Path: "/v1/console/socket", Tags: []string{"look"},
		Summary: "Connect to a console over a WebSocket",
		Description: "Binary messages carry the console's bytes. A failure closes the socket with its message and " +
			"the code 4000 plus an HTTP status; 4409 means that another viewer has the serial port or SPICE display.",
		Responses: map[string]*huma.Response{"101": {Description: "The connection is a WebSocket now"}},
	}, h.openConsoleSocket)
}

type consolesInput struct {
	Address string `query:"address" required:"true"`
	Kind    string `query:"kind" enum:"serial,vnc,spice" doc:"describe only this console, without asking the host"`
	Viewer  string `query:"viewer" maxLength:"64" doc:"as given to /v1/console/socket"`
}

func (h *Handler) listConsoles(ctx context.Context, req *consolesInput) (*out[wire.Consoles], error) {
	instance, err := h.findConsoleInstance(ctx, req.Address)
	if err != nil {
		return nil, err
	}
	kinds := []string{req.Kind}
	if req.Kind == "" {
		kinds = h.findConsoleKinds(ctx, instance.Address)
	}
	var visitor consoleUser
	if req.Viewer != "" {
		visitor = visitorOf(ctx, req.Viewer)
	}
	list := wire.Consoles{Host: string(instance.Host)}
	if host, ok := h.Planner.State().Hosts.Get(string(instance.Host)); ok {
		list.Host = host.Name
	}
	for _, kind := range kinds {
		seen := h.viewers.Status(consoleKey{Address: string(instance.Address), Kind: kind}, visitor)
		console := wire.ConsoleStatus{Kind: kind, Viewers: seen.Others, Connected: seen.Connected}
		if seen.Err != nil {
			console.Error = h.redactError(ctx, seen.Err).Error()
		}
		list.Consoles = append(list.Consoles, console)
	}
	return respond(list)
}

// findConsoleKinds returns an instance's consoles. If its host can't say, as at the end of a migration, SPICE is
// included: connecting then either works or gives the reason.
func (h *Handler) findConsoleKinds(ctx context.Context, address spec.Address) []string {
	ctx, cancel := context.WithTimeout(ctx, spiceProbeWait)
	defer cancel()
	if has, err := h.Consoles.HasSPICE(ctx, address); has || err != nil {
		return []string{kindSerial, kindVNC, kindSPICE}
	}
	return []string{kindSerial, kindVNC}
}

type consoleSocketInput struct {
	Address string `query:"address" required:"true"`
	Kind    string `query:"kind" enum:"serial,vnc,spice" default:"serial"`
	Force   bool   `query:"force" doc:"disconnect the present user of a serial port or SPICE display"`
	Back    int64  `query:"back" minimum:"0" maximum:"1048576" doc:"serial: bytes of earlier output, as first message"`
	Viewer  string `query:"viewer" maxLength:"64" doc:"any id that a window keeps for its channels and reconnections"`
}

func (h *Handler) openConsoleSocket(ctx context.Context, req *consoleSocketInput) (*huma.StreamResponse, error) {
	instance, err := h.findConsoleInstance(ctx, req.Address)
	if err != nil {
		return nil, err
	}
	if req.Viewer == "" && req.Kind != kindSPICE {
		req.Viewer = rand.Text() // only the channels of SPICE belong together without saying so
	}
	return &huma.StreamResponse{Body: func(hc huma.Context) {
		r, w := humago.Unwrap(hc)
		ctx, cancel := h.watchCredentials(context.WithoutCancel(ctx))
		defer cancel()
		serveWebSocket(ctx, w, r, func(ctx context.Context, rw io.ReadWriter) error {
			return h.redactError(ctx, h.serveConsoleSocket(ctx, instance.Address, req, rw))
		})
	}}, nil
}

// serveConsoleSocket connects a viewer, unless the console takes one user and has another. A SPICE server would drop
// the earlier user without asking, and two windows that reconnect by themselves would displace each other forever.
func (h *Handler) serveConsoleSocket(
	ctx context.Context, address spec.Address, req *consoleSocketInput, rw io.ReadWriter,
) (err error) {
	console, visitor := consoleKey{Address: string(address), Kind: req.Kind}, visitorOf(ctx, req.Viewer)
	seen := h.viewers.Status(console, visitor)
	if req.Kind != kindVNC && !req.Force && len(seen.Others) > 0 {
		return &wire.Error{Code: wire.CodeBusy, Message: strings.Join(seen.Others, ", ") + " has this console open"}
	}
	release, err := h.admitConsoleSocket(callOf(ctx).caller, seen)
	if err != nil {
		return err
	}
	defer release()
	leave := h.viewers.Join(console, visitor)
	defer func() { leave(err) }()
	if h.viewers.Announce(console, visitor) {
		h.audit(ctx, state.Note{
			Kind: "console", Address: address, Message: "console opened in a browser (" + req.Kind + ")",
		})
	}
	// A viewer whose network broke may replace its own earlier connection.
	target := &consoleInput{Kind: req.Kind, Back: req.Back, Force: req.Force || seen.Connected}
	if err := h.attachConsole(ctx, address, target, rw); ctx.Err() == nil {
		return err
	}
	return nil
}

// admitConsoleSocket applies the limits of a browser's session. The socket counts until release is called.
func (h *Handler) admitConsoleSocket(caller auth.Caller, seen presenceStatus) (release func(), err error) {
	if caller.Session == "" {
		return func() {}, nil
	}
	release, ok := h.viewers.AddSocket(caller.Session, maxSessionSockets)
	if !ok {
		return nil, &wire.Error{Code: wire.CodeTooMany, Message: fmt.Sprintf(
			"this session has %d connections to consoles already: close some windows", maxSessionSockets)}
	}
	if caller.IsConsoleOnly() && !seen.Announced {
		if _, ok := h.visits.Take(caller.Session); !ok {
			release()
			return nil, &wire.Error{Code: wire.CodeTooMany, Message: "this console was opened too often: wait a minute"}
		}
	}
	return release, nil
}
