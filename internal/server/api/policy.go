package api

import (
	"context"
	"net/http"
	"reflect"
	"sync"

	"github.com/danielgtaylor/huma/v2"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/auth"
	"github.com/novaplan/novaplan/internal/server/api/problem"
	"github.com/novaplan/novaplan/internal/server/api/validate"
)

// policy defines who may use a route and which member serves it. The zero value is invalid.
type policy struct {
	minRole     state.Role // the lowest role that is allowed; empty if anyone is
	anyone      bool       // no authentication is required
	anyMember   bool       // requests are never forwarded to the leader
	stale       bool       // requests with ?stale=true aren't forwarded
	anyLevel    bool       // it also works while the record is below state.Floor
	membersOnly bool       // only other members are allowed
	stackRole   state.Role // the lowest role of a stack's credential that is allowed; empty if none is
	links       linkUse    // whether the session of a console link is allowed
}

// linkUse says when a route accepts the session of a link to the console that the query names.
type linkUse int

const (
	linksNever      linkUse = iota
	linksAsFallback         // if the caller lacks the role, so that the history names those who have it
	linksFirst              // even if the caller is logged in
)

func anyone() policy    { return policy{anyone: true, anyMember: true, anyLevel: true} }
func viewers() policy   { return policy{minRole: state.Viewer} }
func operators() policy { return policy{minRole: state.Operator} }
func admins() policy    { return policy{minRole: state.Admin} }
func members() policy   { return policy{minRole: state.Admin, membersOnly: true} }

// logins allows anyone, and has the leader serve the request.
func logins() policy { return policy{anyone: true} }

// consoleUsers allows operators, and the session of a link to the console in the parameters address and kind.
func consoleUsers() policy { return policy{minRole: state.Operator, links: linksAsFallback} }

// sessionHolders allows every role. With the parameter address, it selects the session of that console's link.
func sessionHolders() policy { return policy{minRole: state.Viewer, links: linksFirst} }

// orStale lets any member respond from its own copy of the record if the request has ?stale=true.
func (p policy) orStale() policy { p.stale = true; return p }

// onAnyMember makes the member that receives a request serve it, for routes that describe that member.
func (p policy) onAnyMember() policy { p.anyMember = true; return p }

// atAnyLevel is for the routes with which an admin gets a cluster through an upgrade from an old release.
func (p policy) atAnyLevel() policy { p.anyLevel = true; return p }

// forStacks declares that a route heeds scopeOf, and so may serve the credentials of a stack.
func (p policy) forStacks() policy { return p.forStacksFrom(p.minRole) }

// forStacksFrom is forStacks with another role for those credentials.
func (p policy) forStacksFrom(role state.Role) policy { p.stackRole = role; return p }

func (p policy) isValid() bool { return p.anyone || p.minRole.Includes(state.Viewer) }

// name returns the name of the policy in the OpenAPI document.
func (p policy) name() string {
	switch {
	case p.anyone:
		return "anyone"
	case p.membersOnly:
		return string(auth.Member)
	}
	return string(p.minRole)
}

// check returns an error if the caller isn't allowed to use the route.
func (p policy) check(c auth.Caller) *wire.Error {
	if c.Tenant != "" && !p.anyone {
		if p.stackRole == "" {
			return &wire.Error{
				Code: wire.CodeForbidden, Message: c.String() + " may not do this: it is of stack " + c.Tenant +
					", this needs a credential for the whole fleet",
			}
		}
		p.minRole = p.stackRole
	}
	switch {
	case p.anyone || c.Role.Includes(p.minRole) && (!p.membersOnly || c.Kind == auth.Member):
		return nil
	case c.IsConsoleOnly() && p.links != linksNever: // authenticate has matched the console to the request
		return nil
	case c.Kind == auth.Nobody:
		return &wire.Error{Code: wire.CodeUnauthorized, Message: "authentication required", Detail: []string{
			"Give a token (NOVAPLAN_TOKEN) or a client certificate (NOVAPLAN_CLIENT_CERT, NOVAPLAN_CLIENT_KEY).",
		}}
	}
	role := string(c.Role)
	if role == "" {
		role = "no role"
	}
	return &wire.Error{
		Code: wire.CodeForbidden, Message: c.String() + " may not do this: it has " + role + ", this needs " + p.name(),
	}
}

// The keys of a route's policy in the OpenAPI document.
const (
	policyExtension      = "x-novaplan-role"
	stackPolicyExtension = "x-novaplan-stack-role"
)

// register adds a route. It panics if the policy is missing or invalid, which any request reveals.
func register[I, O any](h *Handler, p policy, op huma.Operation, do func(context.Context, *I) (*O, error)) {
	pattern := op.Method + " " + op.Path
	if !p.isValid() || p.stale && op.Method != http.MethodGet {
		panic(pattern + " has no enforceable access policy")
	}
	h.policies[pattern] = p
	op.Extensions = map[string]any{policyExtension: p.name()}
	if p.stackRole != "" {
		op.Extensions[stackPolicyExtension] = string(p.stackRole)
	}
	op.Security = securityRequirements()
	if p.anyone {
		op.Security = []map[string][]string{{}} // The empty requirement overrides the document's.
	}
	op.BodyReadTimeout = -1 // the upload has its own deadlines
	if op.MaxBodyBytes == 0 {
		op.MaxBodyBytes = maxSmallBody
	}
	if h.document != nil {
		describeRoute(h, h.document, op, do)
		return
	}
	// A command uses few routes, and the schemas of all would take a fifth of its time. Each route has a registry of
	// its own, because huma's can't grow while requests read it.
	build := sync.OnceValue(func() route {
		mux := http.NewServeMux()
		return route{mux, describeRoute(h, h.newAPI(mux), op, do)}
	})
	h.routes[pattern] = build
	h.mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) { build().handler.ServeHTTP(w, r) })
}

// route serves the requests of one pattern.
type route struct {
	handler http.Handler
	input   routeInput
}

// describeRoute adds a route and its schemas to api, and returns the input that the route accepts.
func describeRoute[I, O any](
	h *Handler, api huma.API, op huma.Operation, do func(context.Context, *I) (*O, error),
) routeInput {
	decoder := validate.NewDecoder(api.OpenAPI().Components.Schemas)
	checkValues := !op.SkipValidateBody
	op.SkipValidateBody = true // decodeBody does it, more strictly
	var input routeInput
	api.OpenAPI().OnAddOperation = []huma.AddOpFunc{func(_ *huma.OpenAPI, added *huma.Operation) {
		input = routeInputOf(added)
	}}
	huma.Register(api, op, func(ctx context.Context, in *I) (out *O, err error) {
		if err = h.decodeBody(ctx, decoder, in); err == nil {
			out, err = do(ctx, in)
		}
		if err != nil {
			problem.SetRetryAfter(callOf(ctx).header, err)
			return nil, problem.From(h.redactError(ctx, err), requestIDOf(ctx))
		}
		return out, nil
	})
	if body, ok := reflect.TypeFor[I]().FieldByName("Body"); ok && checkValues {
		decoder.AddSchema(body.Type)
	}
	return input
}
