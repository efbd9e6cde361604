package api

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"runtime/debug"
	"strconv"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/api/auth"
	"github.com/novaplan/novaplan/cluster/api/wire"
)

// The headers of requests and answers.
const (
	// RequestHeader is the id of a request, from the caller or made here. It is in the log, and in the record with what
	// the request causes.
	RequestHeader = "X-Request-Id"
	// IdempotencyHeader names a write, so that a repetition is answered with what became of the first.
	IdempotencyHeader = "Idempotency-Key"
	IndexHeader       = "X-Novaplan-Index"           // the answer is at least as new as this log entry
	StaleHeader       = "X-Novaplan-Stale"           // true: the answer may be old
	ContactHeader     = "X-Novaplan-Last-Contact-Ms" // of the member that answered, with the leader
	LeaderHeader      = "X-Novaplan-Known-Leader"    // true or false
)

// Requests of one caller: so many at once, and one more each while.
const (
	requestBurst = 400
	requestEvery = 5 * time.Millisecond
)

// call is what a route knows of the request beside its input.
type call struct {
	caller  auth.Caller
	request string
	stale   bool
	header  http.Header // of the answer

	upload   *upload
	reserved *reservation
	body     []byte // between readBody and decodeBody
}

type callKey struct{}

func callOf(ctx context.Context) *call {
	if c, ok := ctx.Value(callKey{}).(*call); ok {
		return c
	}
	return &call{caller: auth.Caller{Kind: auth.Nobody}, header: http.Header{}}
}

func requestOf(ctx context.Context) string { return callOf(ctx).request }

// ServeHTTP answers one request: who it is, whether they may, which member answers, and then the route. A panic becomes
// an error of that request alone.
func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	begun := time.Now()
	c := &call{request: requestID(r), header: w.Header(), upload: newUpload(w, r, &h.throttle)}
	defer c.upload.drain()
	w.Header().Set(RequestHeader, c.request)
	seen := &watched{ResponseWriter: w, status: http.StatusOK}
	defer func() {
		if v := recover(); v == http.ErrAbortHandler {
			panic(v) // the answer is cut off on purpose
		} else if v != nil {
			h.panicked(v, c.request)
			if seen.begun {
				panic(http.ErrAbortHandler) // a problem behind half an answer would be taken for a part of it
			}
			fail(seen, &wire.Error{Code: CodeBug, Message: fmt.Sprintf("this is a bug of novaplan: %v", v)}, c.request)
		}
		h.Log.Debug("request", "method", r.Method, "path", r.URL.Path, "status", seen.status, "took", time.Since(begun),
			"caller", c.caller.String(), "from", c.caller.From, "request", c.request)
	}()
	if err := h.serve(seen, r, c); err != nil {
		c.upload.drain()
		fail(seen, err, c.request)
	}
}

func (h *Handler) panicked(v any, request string) {
	stack := debug.Stack()
	h.Log.Error("panic in a request", "value", fmt.Sprint(v), "request", request, "stack", string(stack))
	if h.Panicked != nil {
		h.Panicked(v, stack)
	}
}

// serve lets the request through to its route, or says why not.
func (h *Handler) serve(w http.ResponseWriter, r *http.Request, c *call) error {
	_, pattern := h.mux.Handler(r)
	p, ok := h.policies[pattern]
	if !ok {
		return &wire.Error{
			Code: CodeNotFound, Message: "there is no " + r.Method + " " + r.URL.Path + "; see /openapi.json",
		}
	}
	if err := h.admit(r, p, c); err != nil {
		return err
	}
	c.stale = p.stale && r.URL.Query().Get("stale") == "true"
	leader, leads := h.Leader()
	if !leads && !p.anywhere && !c.stale {
		return h.forward(w, r, leader, c)
	}
	if leads && !p.anywhere && !c.stale {
		if err := h.Verify(r.Context()); err != nil {
			return noLeader(err)
		}
		if err := stillIn(c.caller, h.Planner.State()); err != nil {
			return err
		}
	}
	if c.stale && c.caller.Revocable() && h.Behind() {
		return behind()
	}
	c.reserved = h.budget.reserveFor(c.caller)
	defer c.reserved.shrink(0)
	r = r.WithContext(context.WithValue(r.Context(), callKey{}, c))
	if p.anyone {
		c.upload.drain() // strangers get none of the budget
	} else if err := h.inputs[pattern].receive(r, c); err != nil {
		return err
	}
	h.mark(c, leader != "" || leads)
	r.Body = io.NopCloser(strings.NewReader("{}")) // huma insists on a body; decodeBody has the real one
	h.mux.ServeHTTP(pacedAnswer{w, c.reserved}, r)
	return nil
}

// admit finds out who asks, whether they may, and whether they ask too often.
func (h *Handler) admit(r *http.Request, p policy, c *call) error {
	caller, err := h.Auth.Authenticate(r)
	switch {
	case err != nil && !p.anyone && h.Behind(): // the token may be newer than what this member knows
		return behind()
	case errors.Is(err, auth.ErrTooMany) && !p.anyone:
		return errors.Join(&wire.Error{Code: CodeTooMany, Message: err.Error()}, err)
	case err != nil && !p.anyone:
		return &wire.Error{Code: CodeUnauthorized, Message: err.Error()}
	case err != nil:
		caller = auth.Caller{Kind: auth.Nobody, From: r.RemoteAddr}
	}
	c.caller = caller
	if refused := p.check(caller); refused != nil {
		return refused
	}
	if caller.Kind == auth.Local {
		return nil
	}
	if wait, ok := h.limits.Take(caller.Key()); !ok {
		return tryLater(CodeTooMany, wait, "too many requests of "+caller.String())
	}
	return nil
}

// mark says of an answer how new it is.
func (h *Handler) mark(c *call, leaderKnown bool) {
	c.header.Set(IndexHeader, strconv.FormatUint(h.Planner.State().Index, 10))
	c.header.Set(LeaderHeader, strconv.FormatBool(leaderKnown))
	if c.stale {
		c.header.Set(StaleHeader, "true")
		contact := int64(-1) // never
		if last := h.LastContact(); last >= 0 {
			contact = last.Milliseconds()
		}
		c.header.Set(ContactHeader, strconv.FormatInt(contact, 10))
	}
}

func noLeader(err error) error {
	e := &wire.Error{
		Code: CodeNoLeader, Message: "no leader answers: an election is under way, or most members can't be reached",
		Detail: []string{"Try again in a moment. ?stale=true is answered from what this member knows."},
	}
	if err != nil {
		e.Detail = append(e.Detail, err.Error())
	}
	return e
}

// behind is the answer of a member that was away: its record may let in who was revoked meanwhile.
func behind() error {
	return &wire.Error{
		Code: CodeUnavailable, Message: "this member was away, and doesn't know yet who is let in now",
		Detail: []string{
			"It will in some seconds. Others do; so does the leader, who answers what is asked without ?stale=true.",
		},
	}
}

// maxRequestID bounds the ids that callers choose.
const maxRequestID = 64

// requestID takes the caller's id, or makes one.
func requestID(r *http.Request) string {
	for _, name := range []string{RequestHeader, IdempotencyHeader} {
		if id := r.Header.Get(name); plainID(id) {
			return id
		}
	}
	random := make([]byte, 8)
	_, _ = rand.Read(random) // never fails, see crypto/rand
	return hex.EncodeToString(random)
}

// plainID reports whether an id can stand in a log and a header as it is.
func plainID(id string) bool {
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

// watched notes the status of an answer, and whether some of it is on its way.
type watched struct {
	http.ResponseWriter
	status int
	begun  bool
}

// WriteHeader notes the status.
func (w *watched) WriteHeader(status int) {
	w.begun = w.begun || status >= http.StatusOK // those below come before the answer
	w.status = status
	w.ResponseWriter.WriteHeader(status)
}

// Write notes that the answer has begun.
func (w *watched) Write(p []byte) (int, error) {
	w.begun = true
	return w.ResponseWriter.Write(p)
}

// Unwrap is for http.ResponseController.
func (w *watched) Unwrap() http.ResponseWriter { return w.ResponseWriter }
