package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/auth"
	"github.com/novaplan/novaplan/internal/server/api/problem"
)

// Page configures the access of browsers.
type Page struct {
	URL             string        // this member's own address, without a final slash
	PublicURL       string        // the address that people use, without a final slash; may be empty
	LinkLifetime    time.Duration // defaults to 10 minutes, like Nova's console tokens
	SessionLifetime time.Duration // defaults to 12 hours
}

const (
	defaultLinkLifetime    = 10 * time.Minute
	defaultSessionLifetime = 12 * time.Hour
	maxConsoleLifetime     = 2 * time.Hour // of the session of a console link
	maxLoginBody           = 4 << 10
)

// A viewer may make viewerLoginBurst sessions and links at once, and one more every viewerLoginEvery. Each is an entry
// in the bounded history, from which a viewer could otherwise push everything else.
const (
	viewerLoginBurst = 100
	viewerLoginEvery = time.Minute
)

// WithDefaults returns p with the lifetimes that apply.
func (p Page) WithDefaults() Page {
	p.LinkLifetime = cmp.Or(p.LinkLifetime, defaultLinkLifetime)
	p.SessionLifetime = cmp.Or(p.SessionLifetime, defaultSessionLifetime)
	return p
}

// lifetimeOf returns how long a session for a console lasts or, without one, a login.
func (p Page) lifetimeOf(console state.ConsoleScope) time.Duration {
	lifetime := cmp.Or(p.SessionLifetime, defaultSessionLifetime)
	if console.Address != "" {
		return min(lifetime, maxConsoleLifetime)
	}
	return lifetime
}

func (h *Handler) registerSessionRoutes() {
	register(h, logins(), huma.Operation{
		OperationID: "log-in", Method: http.MethodPost, Path: "/v1/session", Tags: []string{"sessions"},
		Summary: "Log a browser in with a token, a link or its client certificate",
		Description: "The response sets a cookie, which every route accepts in place of the credential. " +
			"Requests of browsers other than GET need the header " + wire.PageHeader + ": 1.",
		MaxBodyBytes: maxLoginBody,
	}, h.logIn)
	register(h, sessionHolders().orStale().forStacks(), huma.Operation{
		OperationID: "session", Method: http.MethodGet, Path: "/v1/session", Tags: []string{"sessions"},
		Summary: "Who is logged in, with which role, and until when",
	}, func(ctx context.Context, _ *readSessionInput) (*out[wire.Session], error) {
		return respond(describeSession(callOf(ctx).caller))
	})
	register(h, sessionHolders().forStacks(), huma.Operation{
		OperationID: "log-out", Method: http.MethodDelete, Path: "/v1/session", Tags: []string{"sessions"},
		Summary: "End the session, with its streams, consoles and links", DefaultStatus: http.StatusOK,
		Description: "Sent with the token of a single sign-on, it revokes that token.",
	}, h.logOut)
	register(h, viewers().forStacks(), huma.Operation{
		OperationID: "create-link", Method: http.MethodPost, Path: "/v1/links", Tags: []string{"sessions"},
		Summary:     "Make a link that works once: a login as the caller, or one console",
		Description: "A console needs the role operator. A session can make links to consoles only.",
	}, h.createLink)
	register(h, admins(), huma.Operation{
		OperationID: "sessions", Method: http.MethodGet, Path: "/v1/sessions", Tags: []string{"sessions"},
		Summary: "All sessions and unused links, without their secrets",
	}, h.listSessions)
	register(h, admins(), huma.Operation{
		OperationID: "revoke-session", Method: http.MethodDelete, Path: "/v1/sessions/{id}", Tags: []string{"sessions"},
		Summary: "End any session or unused link at once", DefaultStatus: http.StatusOK,
	}, h.revokeSession)
}

type logOutInput struct {
	Address string `query:"address" doc:"selects the session of a link to a console of this instance"`
	Kind    string `query:"kind" enum:"serial,vnc,spice" doc:"the kind of that console"`
}

type readSessionInput struct {
	Address string `query:"address" doc:"selects the session of a link to a console of this instance"`
	Kind    string `query:"kind" enum:"serial,vnc,spice" doc:"the kind of that console"`
	Stale   bool   `query:"stale" doc:"any member responds from its own copy of the record"`
}

func describeSession(c auth.Caller) wire.Session {
	s := wire.Session{
		ID: c.Session, Name: c.Name, Role: string(c.Role), Stack: c.Tenant, Via: string(c.Kind), Expires: c.Expires,
	}
	if c.IsConsoleOnly() {
		s.Console = &wire.ConsoleScope{Address: string(c.Console.Address), Kind: c.Console.Kind}
	}
	return s
}

func (h *Handler) logIn(ctx context.Context, req *in[wire.SessionRequest]) (*out[wire.Session], error) {
	c := callOf(ctx)
	owner := c.caller
	switch token, link := req.Body.Token, req.Body.Link; {
	case token != "" && link != "":
		return nil, &wire.Error{Code: wire.CodeInvalid, Message: "send either a token or a link, not both"}
	case link != "":
		return h.redeemLink(ctx, link, req.Body.For)
	case token != "":
		var err error
		if owner, err = h.Auth.VerifyToken(ctx, token, c.caller.From); err != nil {
			return nil, loginError(err)
		}
	case owner.Session != "": // a session is never extended
		return respond(describeSession(owner))
	case !owner.Role.Includes(state.Viewer):
		return nil, &wire.Error{
			Code: wire.CodeUnauthorized, Message: "the browser sent no client certificate",
			Detail: []string{"Log in with a token, or with the link that novaplan web prints."},
		}
	}
	if err := h.limitViewerLogins(owner); err != nil {
		return nil, err
	}
	s, text := auth.NewSession()
	return h.startSessionOf(ctx, owner, s, text)
}

// startSessionOf logs the browser in as owner, with the new session s.
func (h *Handler) startSessionOf(
	ctx context.Context, owner auth.Caller, s state.Session, text string,
) (*out[wire.Session], error) {
	c := callOf(ctx)
	s.Owner = owner.Credential()
	note := c.sessionNote(state.ConsoleScope{}, "logged in as "+string(owner.Role)+", session "+s.ID)
	note.By, note.Tenant = owner.String(), owner.Tenant
	return h.startSession(ctx, &state.CreateSession{
		Session: s, Lifetime: h.Page.lifetimeOf(s.Console), Replace: c.caller.Session, Note: note,
	}, text)
}

// startSession commits a session and sets its cookie.
func (h *Handler) startSession(
	ctx context.Context, command *state.CreateSession, text string,
) (*out[wire.Session], error) {
	s, err := h.commitSession(ctx, command)
	if err != nil {
		return nil, err
	}
	c := callOf(ctx)
	h.Auth.SetCookie(c.header, c.request, c.caller, s, text)
	return respond(describeSession(auth.CallerOf(s, c.caller.From)))
}

// commitSession returns the new session or link as the record has it.
func (h *Handler) commitSession(ctx context.Context, command *state.CreateSession) (*state.Session, error) {
	err := h.propose(ctx, state.Command{CreateSession: command})
	if refused, ok := errors.AsType[*state.Refusal](err); ok && refused.Code == state.Unknown {
		return nil, loginError(auth.ErrLink) // another request has just redeemed it
	} else if err != nil {
		return nil, err
	}
	s, ok := h.Record.State().Sessions.Get(command.Session.ID)
	if !ok {
		return nil, loginError(auth.ErrSession)
	}
	return s, nil
}

func (h *Handler) logOut(ctx context.Context, req *logOutInput) (*out[struct{}], error) {
	c := callOf(ctx)
	if who := c.caller; who.Person != "" && req.Address == "" && (who.Session == "" || who.Session == who.ID) {
		err := h.propose(ctx, revocationOf(c, wire.CredentialToken, who.ID)) // What the person has made stays.
		if err == nil {
			h.Auth.DeleteCookie(c.header, who)
		}
		return &out[struct{}]{}, err
	}
	if c.caller.Session == "" || req.Address != "" && !c.caller.IsConsoleOnly() {
		return &out[struct{}]{}, nil
	}
	note := c.sessionNote(c.caller.Console, "logged out, session "+c.caller.Session)
	end := &state.EndSession{ID: c.caller.Session, Note: note}
	if err := h.propose(ctx, state.Command{EndSession: end}); err != nil {
		return nil, err
	}
	h.Auth.DeleteCookie(c.header, c.caller)
	return &out[struct{}]{}, nil
}

func (h *Handler) listSessions(context.Context, *struct{}) (*out[wire.Sessions], error) {
	st, now := h.Planner.State(), time.Now()
	list := []wire.ListedSession{}
	for id := range st.Sessions.All() {
		if s, ok := st.LiveSession(id, now); ok && !s.Client {
			list = append(list, wire.ListedSession{
				Session: describeSession(auth.CallerOf(s, "")), Link: s.Link, Owner: auth.OwnerOf(s).String(),
				Parent: s.Parent,
			})
		}
	}
	slices.SortStableFunc(list, func(a, b wire.ListedSession) int { return a.Expires.Compare(b.Expires) })
	return respond(wire.Sessions{Sessions: list})
}

func (h *Handler) revokeSession(ctx context.Context, req *idInput) (*out[struct{}], error) {
	s, ok := h.Planner.State().LiveSession(req.ID, time.Now())
	if !ok {
		return nil, &wire.Error{
			Code: wire.CodeNotFound, Message: "no session or unused link has this id",
			Detail: []string{"An opened link becomes a session with another id. `novaplan web list` shows them all."},
		}
	}
	subject := "session " + s.ID
	if s.Link {
		subject = describeLink(s)
	}
	note := callOf(ctx).sessionNote(s.Console, fmt.Sprintf("%s, made by %s, revoked", subject, auth.OwnerOf(s)))
	return &out[struct{}]{}, h.propose(ctx, state.Command{EndSession: &state.EndSession{ID: s.ID, Note: note}})
}

func (h *Handler) limitViewerLogins(owner auth.Caller) error {
	if owner.Role.Includes(state.Operator) {
		return nil
	}
	if wait, ok := h.logins.Take(owner.Key()); !ok {
		return problem.TryLater(wire.CodeTooMany, wait, "too many logins of "+owner.String()+": try again in a minute")
	}
	return nil
}

// sessionNote returns the caller's entry in the history about a login, or about a console if one is given.
func (c *call) sessionNote(console state.ConsoleScope, message string) state.Note {
	n := state.Note{Kind: "login", Message: message, By: c.caller.String(), From: c.caller.From, Request: c.requestID}
	n.Tenant = c.caller.Tenant
	if console.Address != "" {
		n.Kind, n.Address = "console", console.Address
	}
	if c.caller.ProxiedFor != "" {
		n.From += ", which claims to forward for " + c.caller.ProxiedFor
	}
	return n
}

// loginError converts an error of package auth.
func loginError(err error) error {
	if errors.Is(err, auth.ErrTooMany) {
		return errors.Join(&wire.Error{Code: wire.CodeTooMany, Message: err.Error()}, err)
	}
	return &wire.Error{Code: wire.CodeUnauthorized, Message: err.Error()}
}

// refuseSession keeps a session from making a credential that would outlast it.
func refuseSession(c auth.Caller, credential, command string) error {
	if c.Session == "" {
		return nil
	}
	return &wire.Error{
		Code: wire.CodeForbidden, Message: "a browser's session can't make " + credential,
		Detail: []string{"Use " + command + ", with a token or a client certificate."},
	}
}
