package api

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"runtime/debug"
	"strconv"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/server/api/auth"
	"github.com/novaplan/novaplan/internal/server/api/budget"
	"github.com/novaplan/novaplan/internal/server/api/problem"
	"github.com/novaplan/novaplan/internal/server/api/scope"
	"github.com/novaplan/novaplan/internal/server/api/transfer"
	"github.com/novaplan/novaplan/spec"
)

// The headers of requests and responses.
const (
	// RequestHeader carries the id of a request, chosen by the caller or else by the server. The id appears in the log,
	// and in the record with everything that the request causes.
	RequestHeader = "X-Request-Id"
	// IdempotencyHeader identifies a write, so that a repetition gets the outcome of the first attempt.
	IdempotencyHeader = "Idempotency-Key"
	IndexHeader       = "X-Novaplan-Index"           // the response is at least as new as this log entry
	StaleHeader       = "X-Novaplan-Stale"           // true if the response may be out of date
	ContactHeader     = "X-Novaplan-Last-Contact-Ms" // time since the responding member heard from the leader
	LeaderHeader      = "X-Novaplan-Known-Leader"    // true or false
)

// Each caller may send requestBurst requests at once, and one more every requestEvery.
const (
	requestBurst = 400
	requestEvery = 5 * time.Millisecond
)

// call is the state of one request. Routes get it from their context with callOf.
type call struct {
	caller    auth.Caller
	scope     scope.Scope
	requestID string
	request   *http.Request
	stale     bool
	frontend  bool        // the request is for a Frontend
	header    http.Header // of the response

	upload   *transfer.Upload
	reserved *budget.Reservation
	body     []byte       // set by routeInput.receive, consumed by decodeBody
	written  wire.Written // likewise, for a form or an archive
}

type callKey struct{}

func callOf(ctx context.Context) *call {
	if c, ok := ctx.Value(callKey{}).(*call); ok {
		return c
	}
	return &call{caller: auth.Caller{Kind: auth.Nobody}, header: http.Header{}}
}

func requestIDOf(ctx context.Context) string { return callOf(ctx).requestID }

// ServeHTTP authenticates and authorizes a request, then forwards it to the leader or runs its route. A panic fails
// only that request.
func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	begun := time.Now()
	c := &call{requestID: chooseRequestID(r), header: w.Header(), upload: transfer.NewUpload(w, r, h.throttle)}
	c.request = r
	defer c.upload.Drain()
	w.Header().Set(RequestHeader, c.requestID)
	seen := &trackingWriter{ResponseWriter: w, status: http.StatusOK}
	defer func() {
		if v := recover(); v == http.ErrAbortHandler {
			panic(v) // the route aborted its response on purpose
		} else if v != nil {
			h.reportPanic(v, c.requestID)
			if seen.begun {
				panic(http.ErrAbortHandler) // a problem appended to a partial response would be read as part of it
			}
			problem.Write(seen, &wire.Error{Code: wire.CodeBug, Message: fmt.Sprintf("this is a bug of novaplan: %v", v)},
				c.requestID)
		}
		h.Log.Debug("request", "method", r.Method, "path", r.URL.Path, "status", seen.status, "took", time.Since(begun),
			"caller", c.caller.String(), "from", c.caller.From, "request", c.requestID)
	}()
	if err := h.dispatch(seen, r, c); err != nil {
		c.upload.Drain()
		problem.Write(seen, err, c.requestID)
	}
}

func (h *Handler) reportPanic(v any, request string) {
	stack := debug.Stack()
	h.Log.Error("panic in a request", "value", fmt.Sprint(v), "request", request, "stack", string(stack))
	if h.OnPanic != nil {
		h.OnPanic(v, stack)
	}
}

// dispatch passes the request to its route or to the leader, or returns the error that refuses it.
func (h *Handler) dispatch(w http.ResponseWriter, r *http.Request, c *call) error {
	h.needRoutes()
	_, pattern := h.mux.Handler(r)
	p, ok := h.policies[pattern]
	if !ok {
		return h.noRouteError(r, c)
	}
	if err := h.admit(r, p, c); err != nil {
		return h.suggestLogin(err)
	}
	end, err := h.budget.Open(c.caller)
	if err != nil {
		return err
	}
	defer end()
	c.stale = p.stale && r.URL.Query().Get("stale") == "true"
	leader, leads := h.Leader()
	if !leads && !p.anyMember && !c.stale {
		return h.forwardToLeader(w, r, leader, c)
	}
	if leads && !p.anyMember && !c.stale {
		if err := h.Verify(r.Context()); err != nil {
			return problem.NoLeader(err)
		}
		if err := checkCredentials(c.caller, h.Planner.State()); err != nil {
			return err
		}
	}
	if c.stale && c.caller.Revocable() && h.IsCatchingUp() {
		return catchingUpError()
	}
	if err := h.checkFloor(r.Context(), p); err != nil {
		return err
	}
	if p.stackRole != "" {
		if err := h.selectScope(r, c); err != nil {
			return err
		}
	}
	if !p.anyone { // unauthenticated callers get none of the budget, and can send at most maxLoginBody
		c.reserved = h.budget.Reserve(c.caller)
		defer c.reserved.Release()
	}
	if c.caller.Session != "" { // shared caches know to skip requests with Authorization, but not those with cookies
		c.header.Set("Cache-Control", "no-store")
	}
	r = r.WithContext(context.WithValue(r.Context(), callKey{}, c))
	if input := h.routes[pattern]().input; p.anyone && !input.hasBody {
		c.upload.Drain()
	} else if err := input.receive(r, c); err != nil {
		return err
	}
	c.header.Set(LeaderHeader, strconv.FormatBool(leader != "" || leads))
	h.setFreshnessHeaders(c)
	r.Body = io.NopCloser(strings.NewReader("{}")) // huma insists on a body; decodeBody has the real one
	if c.caller.Kind == auth.Local {               // On a pipe or a local socket, compression would only cost time.
		r.Header.Del("Accept-Encoding")
	}
	transfer.ServeCompressed(h.mux, transfer.Paced(w, c.reserved), r)
	return nil
}

// noRouteError refuses a request that matches no route. If its path has routes, it sets Allow to their methods.
func (h *Handler) noRouteError(r *http.Request, c *call) error {
	var allowed []string
	for _, method := range []string{"GET", "HEAD", "POST", "PUT", "PATCH", "DELETE"} {
		_, pattern := h.mux.Handler(&http.Request{Method: method, Host: r.Host, URL: r.URL})
		if _, ok := h.policies[pattern]; ok {
			allowed = append(allowed, method)
		}
	}
	if len(allowed) == 0 {
		return &wire.Error{
			Code: wire.CodeNotFound, Message: "there is no " + r.Method + " " + r.URL.Path + "; see /openapi.json",
		}
	}
	methods := strings.Join(allowed, ", ")
	c.header.Set("Allow", methods)
	return &wire.Error{Code: wire.CodeWrongMethod, Message: r.URL.Path + " takes " + methods + ", not " + r.Method}
}

// admit authenticates the caller, then enforces the route's policy and the rate limit.
func (h *Handler) admit(r *http.Request, p policy, c *call) error {
	caller, err := h.authenticate(r, p)
	switch {
	case err != nil && !p.anyone && h.IsCatchingUp(): // the token may be newer than this member's record
		return catchingUpError()
	case err != nil && !p.anyone:
		return loginError(err)
	case err != nil:
		caller = auth.Caller{Kind: auth.Nobody, From: r.RemoteAddr}
	}
	c.caller = caller.WithRoute(r)
	if err := auth.CheckOrigin(r, caller, h.Page.PublicURL); err != nil {
		return err
	}
	if refused := p.check(caller); refused != nil {
		return refused
	}
	if caller.Kind == auth.Local {
		return nil
	}
	if wait, ok := h.limits.Take(caller.Account()); !ok {
		return problem.TryLater(wire.CodeTooMany, wait, "too many requests of "+caller.String())
	}
	return nil
}

// authenticate identifies the caller, by the session of a console link if the policy and the request call for that.
func (h *Handler) authenticate(r *http.Request, p policy) (auth.Caller, error) {
	caller, err := h.Auth.Authenticate(r)
	if p.links == linksNever || caller.Forwarded || p.links == linksAsFallback && caller.Role.Includes(p.minRole) {
		return caller, err
	}
	// A link must match the console that the route opens, so the query may leave no room for another reading.
	query, malformed := url.ParseQuery(r.URL.RawQuery)
	address, invalid := spec.ParseAddress(query.Get("address"))
	if malformed != nil || invalid != nil || len(query["address"]) > 1 || len(query["kind"]) > 1 {
		return caller, err
	}
	if guest, ok := h.Auth.AuthenticateConsole(r, address, query.Get("kind")); ok {
		query.Set("kind", guest.Console.Kind) // the route's default may be another console
		r.URL.RawQuery = query.Encode()
		return guest, nil
	}
	return caller, err
}

// setFreshnessHeaders adds the headers that show how current the response is.
func (h *Handler) setFreshnessHeaders(c *call) {
	c.header.Set(IndexHeader, strconv.FormatUint(h.Planner.State().Index, 10))
	if c.stale {
		c.header.Set(StaleHeader, "true")
		contact := int64(-1) // never
		if last := h.LastContact(); last >= 0 {
			contact = last.Milliseconds()
		}
		c.header.Set(ContactHeader, strconv.FormatInt(contact, 10))
	}
}

// catchingUpError is the response of a member that is catching up. Its record may still accept revoked credentials.
func catchingUpError() error {
	return &wire.Error{
		Code: wire.CodeUnavailable, Message: "this member was away, and doesn't know yet which credentials are valid",
		Detail: []string{
			"Try again in a few seconds, ask another member, or leave out ?stale=true to reach the leader.",
		},
	}
}

// maxRequestID limits the length of the ids that callers choose.
const maxRequestID = 64

// chooseRequestID returns the id that the caller supplied if it is valid, and otherwise a random one.
func chooseRequestID(r *http.Request) string {
	for _, name := range []string{RequestHeader, IdempotencyHeader} {
		if id := r.Header.Get(name); isValidRequestID(id) {
			return id
		}
	}
	random := make([]byte, 8)
	_, _ = rand.Read(random) // never fails, see crypto/rand
	return hex.EncodeToString(random)
}

// isValidRequestID reports whether an id is safe to put unescaped into logs and headers.
func isValidRequestID(id string) bool {
	if id == "" || len(id) > maxRequestID {
		return false
	}
	for i := range len(id) {
		ch := id[i]
		letter := ch >= 'a' && ch <= 'z' || ch >= 'A' && ch <= 'Z' || ch >= '0' && ch <= '9'
		if !letter && ch != '-' && ch != '_' && ch != '.' {
			return false
		}
	}
	return true
}

// trackingWriter remembers the status of a response and whether any of it has been written.
type trackingWriter struct {
	http.ResponseWriter
	status int
	begun  bool
}

// WriteHeader notes the status.
func (w *trackingWriter) WriteHeader(status int) {
	w.begun = w.begun || status >= http.StatusOK // 1xx statuses precede the response
	w.status = status
	w.ResponseWriter.WriteHeader(status)
}

// Write notes that the response has begun.
func (w *trackingWriter) Write(p []byte) (int, error) {
	w.begun = true
	return w.ResponseWriter.Write(p)
}

// Unwrap is for http.ResponseController.
func (w *trackingWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// actor returns the name under which the record attributes a change. An in-process command may name its user; any other
// caller is recorded as authenticated.
func (c *call) actor(claimed string) string {
	if c.caller.Kind == auth.Local && claimed != "" {
		return claimed
	}
	return c.caller.String()
}
