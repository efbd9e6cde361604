package api

import (
	"cmp"
	"context"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/auth"
	"github.com/novaplan/novaplan/spec"
)

func (h *Handler) registerTokenRoutes() {
	register(h, admins(), huma.Operation{
		OperationID: "bootstrap", Method: http.MethodPost, Path: "/v1/tokens/bootstrap", Tags: []string{"tokens"},
		Summary: "Make the first token, an admin's; once, by who has an admin's certificate or is root where a " +
			"member runs",
	}, func(ctx context.Context, _ *struct{}) (*out[wire.NewToken], error) {
		return h.issueToken(ctx, &state.CreateToken{
			Name: "bootstrap", Role: state.Admin, Bootstrap: true, Expires: h.tokenExpiry(wire.TokenRequest{}),
		})
	})
	register(h, admins(), huma.Operation{
		OperationID: "create-token", Method: http.MethodPost, Path: "/v1/tokens", Tags: []string{"tokens"},
		Summary: "Make a token; its secret is in this answer and nowhere else",
		Description: "With an Idempotency-Key one token is made, however often the request comes. " +
			"A repetition is answered with that token, " +
			"but without its secret. If the first answer was lost, revoke the token and make another.",
	}, func(ctx context.Context, req *tokenInput) (*out[wire.NewToken], error) {
		return h.createToken(ctx, req.Body, req.Key)
	})
	register(h, admins(), huma.Operation{
		OperationID: "tokens", Method: http.MethodGet, Path: "/v1/tokens", Tags: []string{"tokens"},
		Summary: "The tokens, without their secrets",
	}, h.listTokens)
	register(h, admins(), huma.Operation{
		OperationID: "revoke-token", Method: http.MethodDelete, Path: "/v1/tokens/{id}", Tags: []string{"tokens"},
		Summary: "Revoke a token at once, with its unused join tokens", DefaultStatus: http.StatusOK,
	}, h.revokeToken)
}

type tokenInput struct {
	Key  string `header:"Idempotency-Key" maxLength:"64"`
	Body wire.TokenRequest
}

// createToken creates a token, or returns the one that the same caller created with the same idempotency key.
func (h *Handler) createToken(ctx context.Context, req wire.TokenRequest, key string) (*out[wire.NewToken], error) {
	if req.Never && req.Seconds > 0 {
		return nil, &wire.Error{
			Code: wire.CodeInvalid, Message: "a token ends after some seconds or never: send one of both",
		}
	}
	if err := h.checkTokenStack(req); err != nil {
		return nil, err
	}
	command := &state.CreateToken{
		Name: req.Name, Role: state.Role(req.Role), Expires: h.tokenExpiry(req), Tenant: req.Stack,
	}
	if key == "" {
		return h.issueToken(ctx, command)
	}
	command.ID = auth.TokenID(callOf(ctx).caller, key)
	before, known := h.Planner.State().Tokens.Get(command.ID)
	if !known {
		made, err := h.issueToken(ctx, command)
		if err == nil {
			return made, nil
		}
		if before, known = h.Planner.State().Tokens.Get(command.ID); !known {
			return nil, err
		}
	}
	if before.Name != command.Name || before.Role != command.Role || before.Tenant != command.Tenant {
		return nil, &wire.Error{
			Code: wire.CodeRefused, Message: "with this key another token was made, " + before.ID + " for " +
				string(before.Role) + " " + before.Name,
		}
	}
	return respond(wire.NewToken{Token: h.fromToken(before), Repeated: true})
}

// checkTokenStack refuses a token that can't be limited to the stack that the request names, if it names one.
func (h *Handler) checkTokenStack(req wire.TokenRequest) error {
	switch req.Stack {
	case "":
		return nil
	case h.Planner.State().Whole().Stack, spec.DefaultStack:
		return &wire.Error{
			Code: wire.CodeInvalid, Message: "a token can't be limited to stack " + req.Stack + ", which has the hosts",
			Detail: []string{"Whoever applies it moves everybody's guests. Leave the stack out, or name another."},
		}
	}
	if err := state.CheckTenantRole(req.Stack, state.Role(req.Role)); err != nil {
		return &wire.Error{Code: wire.CodeInvalid, Message: err.Error()}
	}
	return nil
}

// tokenExpiry returns when a new token expires, by the request or else by the settings. The zero time means never.
func (h *Handler) tokenExpiry(req wire.TokenRequest) time.Time {
	lifetime := cmp.Or(time.Duration(req.Seconds)*time.Second, h.Planner.State().Settings.TokenLifetime)
	if req.Never || lifetime == 0 {
		return time.Time{}
	}
	return time.Now().UTC().Add(lifetime)
}

// issueToken generates a secret and commits the token. A command without an id gets a random one.
func (h *Handler) issueToken(ctx context.Context, command *state.CreateToken) (*out[wire.NewToken], error) {
	if h.Record == nil {
		return nil, h.readOnlyError()
	}
	c := callOf(ctx)
	if err := refuseSession(c.caller, "a token", "novaplan token create"); err != nil {
		return nil, err
	}
	var text string
	if command.ID == "" {
		command.ID, text, command.Hash = auth.NewToken()
	} else {
		text, command.Hash = auth.NewTokenWithID(command.ID)
	}
	command.By, command.Request, command.From = c.caller.String(), c.requestID, c.caller.From
	if err := h.propose(ctx, state.Command{CreateToken: command}); err != nil {
		return nil, err
	}
	token, ok := h.Record.State().Tokens.Get(command.ID)
	if !ok {
		return nil, &wire.Error{Code: wire.CodeFailed, Message: "the token was made and revoked at once"}
	}
	return respond(wire.NewToken{Token: h.fromToken(token), Secret: text})
}

func (h *Handler) listTokens(ctx context.Context, _ *struct{}) (*out[wire.Tokens], error) {
	found := wire.Tokens{Tokens: []wire.Token{}}
	for _, t := range h.Planner.State().Tokens.All() {
		token := *t
		if caller := callOf(ctx).caller; caller.Kind == auth.ByToken && caller.ID == t.ID {
			token.Used = time.Now().UTC() // this request may not be recorded yet
		}
		found.Tokens = append(found.Tokens, h.fromToken(&token))
	}
	return respond(found)
}

func (h *Handler) fromToken(t *state.Token) wire.Token {
	return wire.Token{
		ID: t.ID, Name: t.Name, Role: string(t.Role), Created: t.Created, Expires: t.Expires, Revoked: t.Revoked,
		By: t.By, RevokedBy: t.RevokedBy, Live: t.Live(h.Planner.State().Time, time.Now()),
		LastUsed: t.Used, IdleSince: h.Planner.State().IdleSince(t), Stack: t.Tenant, Person: t.Person,
	}
}

func (h *Handler) revokeToken(ctx context.Context, req *revokeInput) (*out[wire.Revoked], error) {
	if h.Record == nil {
		return nil, h.readOnlyError()
	}
	// The commit ends the request of somebody who revokes their own token.
	err := h.propose(context.WithoutCancel(ctx), revocationOf(callOf(ctx), wire.CredentialToken, req.ID))
	if err != nil {
		return nil, err
	}
	makers := []string{tokenMaker(req.ID)}
	if token, ok := h.Record.State().Tokens.Get(req.ID); ok && token.Person != "" {
		makers = append(makers, "person "+token.Name)
	}
	return h.revokeDerived(ctx, req.Derived, makers...)
}
