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

// Door speaks another system's protocol, such as OpenStack's, on the API's port.
type Door interface {
	// Serve answers a request on the leader. If it returns an error, it has written nothing.
	Serve(w http.ResponseWriter, r *http.Request, v *Visit) error
	// Refuse writes an error in the words of the protocol.
	Refuse(w http.ResponseWriter, r *http.Request, v *Visit, err error)
}

// Visit is one request to a door. It lends the door the API's logins and limits.
type Visit struct {
	h   *Handler
	c   *call
	end func() // set by Admit
}

// Open returns the handler of a door. A follower forwards every request as it came, because only the door knows how
// its credentials are sent. Cookies and client certificates don't count, so no other site can act for a browser.
func (h *Handler) Open(d Door) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		begun := time.Now()
		c := &call{requestID: "req-" + uuid.NewString(), header: w.Header(), request: r, door: true}
		c.upload = transfer.NewUpload(w, r, &h.throttle)
		if r.Method == http.MethodPut && r.Header.Get("Content-Type") == "application/octet-stream" {
			c.upload.ExpectImage()
		}
		v, seen := &Visit{h: h, c: c}, &trackingWriter{ResponseWriter: w, status: http.StatusOK}
		defer c.upload.Drain()
		defer func() {
			if value := recover(); value != nil {
				if value != http.ErrAbortHandler {
					h.reportPanic(value, c.requestID)
				}
				if value == http.ErrAbortHandler || seen.begun {
					panic(http.ErrAbortHandler)
				}
				d.Refuse(seen, r, v, &wire.Error{Code: CodeBug, Message: fmt.Sprint("this is a bug of novaplan: ",
					value)})
			}
			h.Log.Debug("request", "method", r.Method, "path", r.URL.Path, "status", seen.status,
				"took", time.Since(begun), "caller", c.caller.String(), "from", c.caller.From, "request", c.requestID)
		}()
		if err := v.serve(d, seen, r); err != nil {
			c.upload.Drain()
			problem.SetRetryAfter(c.header, err)
			d.Refuse(seen, r, v, err)
		}
	})
}

func (v *Visit) serve(d Door, w http.ResponseWriter, r *http.Request) error {
	h, c := v.h, v.c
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
	defer v.release()
	c.header.Set("Cache-Control", "no-store") // Shared caches don't know that X-Auth-Token is a credential.
	return d.Serve(w, r.WithContext(context.WithValue(r.Context(), callKey{}, c)), v)
}

// release returns what Admit has taken from the budget, if anything.
func (v *Visit) release() {
	if v.end != nil {
		v.end()
		v.c.reserved.Release()
		v.end = nil
	}
}

// RequestID returns the id that the log and the record have for the request, in OpenStack's form.
func (v *Visit) RequestID() string { return v.c.requestID }

// BaseURL returns the address by which the client reached the server, without a path.
func (v *Visit) BaseURL() string {
	scheme := "http://"
	if v.c.caller.HTTPS {
		scheme = "https://"
	}
	return cmp.Or(v.h.Page.PublicURL, scheme+v.c.request.Host)
}

// Caller returns the caller that was admitted, or else an anonymous one with the client's address.
func (v *Visit) Caller() auth.Caller { return v.c.caller }

// VerifyToken identifies the holder of a token, or of a session that Login made.
func (v *Visit) VerifyToken(ctx context.Context, text string) (auth.Caller, error) {
	caller, err := v.h.Auth.VerifyTokenOrSession(ctx, text, v.c.caller.From)
	if err != nil {
		return auth.Caller{}, loginError(err)
	}
	return caller, nil
}

// Login makes a session of the admitted caller. It returns the caller that the session stands for, and its secret text.
func (v *Visit) Login(ctx context.Context, lifetime time.Duration) (auth.Caller, string, error) {
	if err := v.h.requireLevel(ctx, state.LevelClients); err != nil {
		return auth.Caller{}, "", err
	}
	s, text := auth.NewSession()
	s.Client, s.Owner = true, v.c.caller.Credential()
	made, err := v.h.commitSession(ctx, &state.CreateSession{Session: s, Lifetime: lifetime})
	if err != nil {
		return auth.Caller{}, "", err
	}
	return auth.CallerOf(made, v.c.caller.From), text, nil
}

// Logout ends a session that Login made.
func (v *Visit) Logout(ctx context.Context, session string) error {
	return v.h.propose(ctx, state.Command{EndSession: &state.EndSession{ID: session}})
}

// RefuseLogin counts a failed login that the door has found itself, and returns the error to answer with. The reason
// goes only into the history.
func (v *Visit) RefuseLogin(reason string) error {
	return loginError(v.h.Auth.Fail(v.c.caller.From, reason))
}

// Admit makes an authenticated caller the sender of the request, within that caller's rate and memory. Call it once.
func (v *Visit) Admit(caller auth.Caller) error {
	route := v.c.caller
	caller.From, caller.HTTPS, caller.ProxiedFor = route.From, route.HTTPS, route.ProxiedFor
	if err := checkCredentials(caller, v.h.Planner.State()); err != nil {
		return err
	}
	if wait, ok := v.h.limits.Take(caller.Account()); !ok {
		return problem.TryLater(CodeTooMany, wait, "too many requests of "+caller.String())
	}
	v.release()
	end, err := v.h.budget.Open(caller)
	if err != nil {
		return err
	}
	v.c.caller, v.c.reserved, v.end = caller, v.h.budget.Reserve(caller), end
	return nil
}

// ReadBody reads a body of at most limit bytes. Before Admit no budget covers it, so the limit must be small.
func (v *Visit) ReadBody(ctx context.Context, limit int64) ([]byte, error) {
	return v.c.upload.ReadAll(ctx, v.c.reserved, v.c.request.ContentLength, limit)
}

// Body returns the body as a stream, for an upload.
func (v *Visit) Body() io.Reader { return v.c.upload }

// Reserve reserves memory for an answer that grows with the fleet, and waits for a turn if it is large.
func (v *Visit) Reserve(ctx context.Context, bytes int64) error {
	return v.c.reserved.GrowForWork(ctx, bytes)
}

// Paced returns a writer that gives up on a client which doesn't read the answer.
func (v *Visit) Paced(w http.ResponseWriter) http.ResponseWriter {
	return transfer.Paced(w, v.c.reserved)
}

// ConsoleLink returns a one-time link to a console of an instance on the web page. kind is "vnc", "spice" or "serial".
func (v *Visit) ConsoleLink(ctx context.Context, in *state.Instance, kind string) (string, error) {
	c := v.c
	link, text := auth.NewSession()
	link.Link, link.Owner = true, c.caller.Credential()
	link.Console = state.ConsoleScope{Address: in.Address, UUID: in.UUID, Kind: kind}
	_, err := v.h.commitSession(ctx, &state.CreateSession{
		Session: link, Lifetime: cmp.Or(v.h.Page.LinkLifetime, defaultLinkLifetime),
		Note: c.sessionNote(link.Console, describeLink(&link)+" made"),
	})
	return v.BaseURL() + "/console.html#" + text, err
}
