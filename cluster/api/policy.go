package api

import (
	"context"
	"net/http"
	"reflect"

	"github.com/danielgtaylor/huma/v2"

	"github.com/novaplan/novaplan/cluster/api/auth"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
)

// policy says who may use a route. Its zero value is none at all: a route with it can't be registered.
type policy struct {
	least    state.Role // the least role; "" of anyone
	anyone   bool       // nothing has to be proved
	anywhere bool       // any member answers, as it knows it
	stale    bool       // any member answers when asked to
	member   bool       // only other members may
}

func anyone() policy    { return policy{anyone: true, anywhere: true} }
func viewers() policy   { return policy{least: state.Viewer} }
func operators() policy { return policy{least: state.Operator} }
func admins() policy    { return policy{least: state.Admin} }
func members() policy   { return policy{least: state.Admin, member: true} }

// orStale lets any member answer, from its copy of the record, when the request says stale.
func (p policy) orStale() policy { p.stale = true; return p }

// here lets the member that was asked answer: it is about that member.
func (p policy) here() policy { p.anywhere = true; return p }

func (p policy) valid() bool { return p.anyone || p.least.Includes(state.Viewer) }

// name is how the document of the API calls it.
func (p policy) name() string {
	switch {
	case p.anyone:
		return "anyone"
	case p.member:
		return string(auth.Member)
	}
	return string(p.least)
}

// check returns why the caller may not, nil when they may.
func (p policy) check(c auth.Caller) *wire.Error {
	switch {
	case p.anyone || c.Role.Includes(p.least) && (!p.member || c.Kind == auth.Member):
		return nil
	case c.Kind == auth.Nobody:
		return &wire.Error{Code: CodeUnauthorized, Message: "who are you?", Detail: []string{
			"Give a token (NOVAPLAN_TOKEN) or a client certificate (NOVAPLAN_CLIENT_CERT, NOVAPLAN_CLIENT_KEY).",
		}}
	}
	role := string(c.Role)
	if role == "" {
		role = "no role"
	}
	return &wire.Error{
		Code: CodeForbidden, Message: c.String() + " may not do this: it has " + role + ", this needs " + p.name(),
	}
}

// policyExtension names the policy in the document of the API.
const policyExtension = "x-novaplan-role"

// register adds a route. It panics when the route has no policy, or one that makes no sense: the tests register
// all of them.
func register[I, O any](h *Handler, p policy, op huma.Operation, do func(context.Context, *I) (*O, error)) {
	pattern := op.Method + " " + op.Path
	if !p.valid() || p.stale && op.Method != http.MethodGet {
		panic(pattern + " has no policy that can be kept")
	}
	h.policies[pattern] = p
	op.Extensions = map[string]any{policyExtension: p.name()}
	if !p.anyone {
		op.Security = []map[string][]string{{"token": {}}, {"certificate": {}}}
	}
	op.BodyReadTimeout = -1 // the upload has its own deadlines
	if op.MaxBodyBytes == 0 {
		op.MaxBodyBytes = maxSmallBody
	}
	checkValues := !op.SkipValidateBody
	op.SkipValidateBody = true // huma takes fields in any spelling: bodies reads them instead
	huma.Register(h.huma, op, func(ctx context.Context, in *I) (out *O, err error) {
		if err = h.decodeBody(ctx, in); err == nil {
			out, err = do(ctx, in)
		}
		if err != nil {
			SetRetryAfter(callOf(ctx).header, err)
			return nil, problemOf(err, requestOf(ctx))
		}
		return out, nil
	})
	if body, ok := reflect.TypeFor[I]().FieldByName("Body"); ok && checkValues {
		h.bodies.checked[body.Type] = h.huma.OpenAPI().Components.Schemas.Schema(body.Type, true, body.Type.Name())
	}
}
