package api

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/google/uuid"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/auth"
	"github.com/novaplan/novaplan/internal/server/api/problem"
	"github.com/novaplan/novaplan/internal/server/api/transfer"
)

// Frontend speaks another system's protocol, such as OpenStack's, on the API's port.
type Frontend interface {
	// Serve answers a request on the leader. If it returns an error, it has written nothing.
	Serve(w http.ResponseWriter, r *http.Request, x *Exchange) error
	// Refuse writes an error in the words of the protocol.
	Refuse(w http.ResponseWriter, r *http.Request, x *Exchange, err error)
}

// Exchange is one request to a Frontend, with access to the API's authentication and limits.
type Exchange struct {
	h   *Handler
	c   *call
	end func() // set by Admit
}

// Mount returns the handler of a frontend. A follower forwards every request as it came, because only the frontend
// knows how its credentials are sent. Cookies and client certificates don't count, so no other site can act for a
// browser.
func (h *Handler) Mount(f Frontend) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		begun := time.Now()
		c := &call{requestID: "req-" + uuid.NewString(), header: w.Header(), request: r, frontend: true}
		c.upload = transfer.NewUpload(w, r, h.throttle)
		if r.Method == http.MethodPut && r.Header.Get("Content-Type") == "application/octet-stream" {
			c.upload.ExpectImage()
		}
		x, seen := &Exchange{h: h, c: c}, &trackingWriter{ResponseWriter: w, status: http.StatusOK}
		defer c.upload.Drain()
		defer func() {
			if value := recover(); value != nil {
				if value != http.ErrAbortHandler {
					h.reportPanic(value, c.requestID)
				}
				if value == http.ErrAbortHandler || seen.begun {
					panic(http.ErrAbortHandler)
				}
				f.Refuse(seen, r, x, &wire.Error{Code: wire.CodeBug, Message: fmt.Sprint("this is a bug of novaplan: ",
					value)})
			}
			h.Log.Debug("request", "method", r.Method, "path", r.URL.Path, "status", seen.status,
				"took", time.Since(begun), "caller", c.caller.String(), "from", c.caller.From, "request", c.requestID)
		}()
		if err := x.serve(f, seen, r); err != nil {
			c.upload.Drain()
			problem.SetRetryAfter(c.header, err)
			f.Refuse(seen, r, x, err)
		}
	})
}

func (x *Exchange) serve(f Frontend, w http.ResponseWriter, r *http.Request) error {
	h, c := x.h, x.c
	bare := r.Clone(r.Context())
	bare.Header.Del("Authorization")
	bare.Header.Del("Cookie")
	peer, err := h.Auth.Authenticate(bare)
	if err != nil {
		return loginError(err)
	}
	peer = peer.WithRoute(r)
	c.caller = auth.Caller{
		Kind: auth.Nobody, From: peer.From, HTTPS: peer.HTTPS, ProxiedFor: peer.ProxiedFor, Forwarded: peer.Forwarded,
	}
	if leader, leads := h.Leader(); !leads {
		return h.forwardToLeader(w, r, leader, c)
	}
	if err := h.Verify(r.Context()); err != nil {
		return problem.NoLeader(err)
	}
	if err := h.checkFloor(r.Context(), logins()); err != nil {
		return err
	}
	defer x.release()
	c.header.Set("Cache-Control", "no-store") // Shared caches don't know that X-Auth-Token is a credential.
	return f.Serve(w, r.WithContext(context.WithValue(r.Context(), callKey{}, c)), x)
}

// release gives Admit's reservation, if any, back to the budget.
func (x *Exchange) release() {
	if x.end != nil {
		x.end()
		x.c.reserved.Release()
		x.end = nil
	}
}

// RequestID returns the id that the log and the record have for the request, in OpenStack's form.
func (x *Exchange) RequestID() string { return x.c.requestID }

// BaseURL returns the address by which the client reached the server, without a path.
func (x *Exchange) BaseURL() string {
	scheme := "http://"
	if x.c.caller.HTTPS {
		scheme = "https://"
	}
	return cmp.Or(x.h.Page.PublicURL, scheme+x.c.request.Host)
}

// Caller returns the caller that was admitted, or else an anonymous one with the client's address.
func (x *Exchange) Caller() auth.Caller { return x.c.caller }

// VerifyToken identifies the holder of a token, or of a session that Login made.
func (x *Exchange) VerifyToken(ctx context.Context, text string) (auth.Caller, error) {
	caller, err := x.h.Auth.VerifyTokenOrSession(ctx, text, x.c.caller.From)
	if err != nil {
		return auth.Caller{}, loginError(err)
	}
	return caller, nil
}

// Login makes a session of the admitted caller. It returns the caller that the session stands for, and its secret text.
func (x *Exchange) Login(ctx context.Context, lifetime time.Duration) (auth.Caller, string, error) {
	s, text := auth.NewSession()
	s.Client, s.Owner = true, x.c.caller.Credential()
	made, err := x.h.commitSession(ctx, &state.CreateSession{Session: s, Lifetime: lifetime})
	if err != nil {
		return auth.Caller{}, "", err
	}
	return auth.CallerOf(made, x.c.caller.From), text, nil
}

// Logout ends a session that Login made.
func (x *Exchange) Logout(ctx context.Context, session string) error {
	return x.h.propose(ctx, state.Command{EndSession: &state.EndSession{ID: session}})
}

// RefuseLogin counts a failed login that the frontend has found itself, and returns the error to answer with. The
// reason goes only into the history.
func (x *Exchange) RefuseLogin(reason string) error {
	return loginError(x.h.Auth.Fail(x.c.caller.From, reason))
}

// Admit makes an authenticated caller the sender of the request, within that caller's rate and memory. Call it once.
func (x *Exchange) Admit(caller auth.Caller) error {
	route := x.c.caller
	caller.From, caller.HTTPS, caller.ProxiedFor = route.From, route.HTTPS, route.ProxiedFor
	if err := checkCredentials(caller, x.h.Planner.State()); err != nil {
		return err
	}
	if wait, ok := x.h.limits.Take(caller.Account()); !ok {
		return problem.TryLater(wire.CodeTooMany, wait, "too many requests of "+caller.String())
	}
	x.release()
	end, err := x.h.budget.Open(caller)
	if err != nil {
		return err
	}
	x.c.caller, x.c.reserved, x.end = caller, x.h.budget.Reserve(caller), end
	return nil
}

// ReadBody reads a body of at most limit bytes. Before Admit no budget covers it, so the limit must be small.
func (x *Exchange) ReadBody(ctx context.Context, limit int64) ([]byte, error) {
	return x.c.upload.ReadAll(ctx, x.c.reserved, x.c.request.ContentLength, limit)
}

// Body returns the body as a stream, for an upload.
func (x *Exchange) Body() io.Reader { return x.c.upload }

// Reserve reserves memory for an answer that grows with the fleet, and waits for a turn if it is large.
func (x *Exchange) Reserve(ctx context.Context, bytes int64) error {
	return x.c.reserved.GrowForWork(ctx, bytes)
}

// Paced returns a writer that gives up on a client which doesn't read the answer.
func (x *Exchange) Paced(w http.ResponseWriter) http.ResponseWriter {
	return transfer.Paced(w, x.c.reserved)
}

// ConsoleLink returns a one-time link to a console of an instance on the web page. kind is "vnc", "spice" or "serial".
func (x *Exchange) ConsoleLink(ctx context.Context, in *state.Instance, kind string) (string, error) {
	c := x.c
	link, text := auth.NewSession()
	link.Link, link.Owner = true, c.caller.Credential()
	link.Console = state.ConsoleScope{Address: in.Address, UUID: in.UUID, Kind: kind}
	_, err := x.h.commitSession(ctx, &state.CreateSession{
		Session: link, Lifetime: cmp.Or(x.h.Page.LinkLifetime, defaultLinkLifetime),
		Note: c.sessionNote(link.Console, describeLink(&link)+" made"),
	})
	return x.BaseURL() + "/console.html#" + text, err
}
