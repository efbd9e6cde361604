package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/auth"
	"github.com/novaplan/novaplan/internal/server/api/problem"
	"github.com/novaplan/novaplan/internal/server/api/sso"
)

// One address may have the server ask the identity provider signOnBurst times at once, and again every signOnEvery.
const (
	signOnBurst = 50
	signOnEvery = 200 * time.Millisecond
)

func (h *Handler) registerLoginRoutes() {
	register(h, anyone(), huma.Operation{
		OperationID: "sign-on", Method: http.MethodGet, Path: "/v1/login", Tags: []string{"sessions"},
		Summary: "Whether people can log in through an identity provider",
	}, func(context.Context, *struct{}) (*out[wire.SignOn], error) {
		if provider := h.SignOn(); provider != nil {
			return respond(wire.SignOn{Provider: provider.Host()})
		}
		return respond(wire.SignOn{})
	})
	register(h, logins(), huma.Operation{
		OperationID: "begin-login", Method: http.MethodPost, Path: "/v1/login/begin", Tags: []string{"sessions"},
		Summary: "Begin a single sign-on, of a browser or by device code", MaxBodyBytes: maxLoginBody,
	}, h.beginLogin)
	// This route must be directly below /v1, because browsers limit its cookie to the folder of its path.
	register(h, logins(), huma.Operation{
		OperationID: "finish-login", Method: http.MethodPost, Path: "/v1/login", Tags: []string{"sessions"},
		Summary: "Finish a single sign-on, and get a cookie or a token", MaxBodyBytes: maxLoginBody,
		Description: "Repeat the request while the status is pending or slow-down; the latter adds five seconds to " +
			"the interval. After choose, send the ticket and a stack.",
	}, h.finishLogin)
}

// admitLogin makes the checks that precede every request to the provider.
func (h *Handler) admitLogin(ctx context.Context, provider *sso.Provider, page string) error {
	c := callOf(ctx)
	c.header.Set("Cache-Control", "no-store")
	switch public := h.Page.PublicURL; {
	case provider == nil:
		return &wire.Error{
			Code: wire.CodeNotFound, Message: "this server has no single sign-on",
			Detail: []string{"Use a token or a client certificate, or add an oidc block to a member's server.hcl."},
		}
	case page != "" && public != "" && page != public+"/":
		return &wire.Error{Code: wire.CodeInvalid, Message: "single sign-on works at the public_url, " + public + "/"}
	case page != "":
		if err := sso.CheckURL(page); err != nil {
			return &wire.Error{Code: wire.CodeInvalid, Message: "page " + err.Error()}
		}
	}
	if wait, ok := h.signOns.Take(auth.Caller{Kind: auth.Nobody, From: c.caller.From}.Key()); !ok {
		return problem.TryLater(wire.CodeTooMany, wait, "too many logins from here")
	}
	return nil
}

func (h *Handler) beginLogin(ctx context.Context, req *in[wire.BeginLoginRequest]) (*out[wire.BegunLogin], error) {
	provider := h.SignOn()
	if err := h.admitLogin(ctx, provider, req.Body.Page); err != nil {
		return nil, err
	}
	begun, err := provider.Begin(ctx, req.Body.Page)
	if err != nil {
		return nil, h.failLogin(ctx, err)
	}
	return respond(begun)
}

func (h *Handler) finishLogin(ctx context.Context, req *in[wire.FinishLoginRequest]) (*out[wire.Login], error) {
	provider := h.SignOn()
	if err := h.admitLogin(ctx, provider, req.Body.Page); err != nil {
		return nil, err
	}
	person, err := h.identifyPerson(ctx, provider, req.Body)
	switch {
	case errors.Is(err, sso.ErrPending):
		return respond(wire.Login{Status: wire.LoginPending})
	case errors.Is(err, sso.ErrSlowDown):
		return respond(wire.Login{Status: wire.LoginSlowDown})
	case err != nil:
		return nil, h.failLogin(ctx, err)
	case req.Body.Stack == nil && len(person.Grants) > 1:
		return respond(wire.Login{Status: wire.LoginChoose, Choices: person.Grants, Ticket: h.tickets.Issue(person)})
	}
	grant, err := person.Choose(req.Body.Stack)
	if err != nil {
		return nil, h.failLogin(ctx, err)
	}
	token, secret, err := h.commitLogin(ctx, person, grant)
	if err != nil {
		return nil, err
	}
	if req.Body.Page == "" {
		made := &wire.NewToken{Token: h.fromToken(token), Secret: secret}
		return respond(wire.Login{Status: wire.LoginDone, Token: made})
	}
	// Nobody learns the secret of a browser's token. Its session gets the same id, by which logOut ends both.
	s, text := auth.NewSessionWithID(token.ID)
	_, err = h.startSessionOf(ctx, h.Auth.HolderOf(ctx, token, callOf(ctx).caller.From), s, text)
	return &out[wire.Login]{Body: wire.Login{Status: wire.LoginDone}}, err
}

func (h *Handler) identifyPerson(
	ctx context.Context, provider *sso.Provider, req wire.FinishLoginRequest,
) (*sso.Person, error) {
	switch {
	case req.Ticket == "" && req.Secret != "":
		return provider.Identify(ctx, req)
	case req.Ticket == "" || req.Secret != "" || req.Stack == nil: // A ticket must not be traded for a newer one.
		return nil, &wire.Error{Code: wire.CodeInvalid, Message: "send either the login's secret, or a ticket and a stack"}
	}
	if person := h.tickets.Redeem(req.Ticket); person != nil {
		return person, nil
	}
	return nil, &wire.Error{Code: wire.CodeUnauthorized, Message: "this choice is no longer open: log in again"}
}

// failLogin reports err like a wrong token, at the same limited rate, and returns the part that is for the caller.
func (h *Handler) failLogin(ctx context.Context, err error) error {
	reason := strings.Join(strings.Fields(fmt.Sprintf("single sign-on: %.400s", err)), " ")
	_ = h.Auth.Fail(callOf(ctx).caller.From, strings.ToValidUTF8(reason, "?"))
	return problem.AsError(err)
}

// commitLogin returns a new token of a person, and its secret.
func (h *Handler) commitLogin(ctx context.Context, p *sso.Person, g wire.Grant) (*state.Token, string, error) {
	if err := h.checkTokenStack(wire.TokenRequest{Role: g.Role, Stack: g.Stack}); err != nil {
		return nil, "", err
	}
	id, secret, hash := auth.NewToken()
	owner := auth.Caller{Kind: auth.ByToken, Name: p.Name, ID: id, Person: p.ID}
	if _, ok := h.logins.Take(owner.Key()); !ok { // There is no Retry-After, because the code is used up.
		return nil, "", &wire.Error{Code: wire.CodeTooMany, Message: "too many logins of " + p.Name + ": wait a minute"}
	}
	note := callOf(ctx).sessionNote(state.ConsoleScope{}, "")
	if err := h.propose(ctx, state.Command{CreateToken: &state.CreateToken{
		ID: id, Name: p.Name, Person: p.ID, Role: state.Role(g.Role), Tenant: g.Stack, Hash: hash, By: owner.String(),
		Expires: time.Now().UTC().Add(h.Page.lifetimeOf(state.ConsoleScope{})), Request: note.Request, From: note.From,
	}}); err != nil {
		return nil, "", err
	}
	token, ok := h.Record.State().Tokens.Get(id)
	if !ok {
		return nil, "", loginError(auth.ErrSession)
	}
	return token, secret, nil
}

// suggestLogin adds the way in to the refusal of a missing or outdated credential.
func (h *Handler) suggestLogin(err error) error {
	if e, ok := errors.AsType[*wire.Error](err); ok && e.Code == wire.CodeUnauthorized && h.SignOn() != nil {
		e.Detail = append(e.Detail, "To log in as yourself, run `novaplan login`.")
	}
	return err
}
