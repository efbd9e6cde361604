package api

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/convert"
	"github.com/novaplan/novaplan/internal/server/api/scope"
	"github.com/novaplan/novaplan/spec"
)

func (h *Handler) registerStackRoutes() {
	register(h, viewers().orStale().forStacks(), huma.Operation{
		OperationID: "stacks", Method: http.MethodGet, Path: "/v1/stacks", Tags: []string{"look"},
		Summary: "The stacks, with what they use and their quotas",
	}, blocking(h, func(ctx context.Context, st state.State, _ *ReadParams) (wire.Stacks, error) {
		if err := reserveRows(ctx, st.Instances.Len()); err != nil {
			return wire.Stacks{}, err
		}
		return scopeOf(ctx).Stacks(st), nil
	}))
	register(h, viewers().orStale().forStacks(), huma.Operation{
		OperationID: "catalog", Method: http.MethodGet, Path: "/v1/catalog", Tags: []string{"plan"},
		Summary: "The blocks that stacks share, for evaluating the folder of a stack",
	}, blocking(h, getCatalog))
	h.registerResumeRoute()
}

// Catalog returns the blocks that stacks share, or nil if nothing was ever applied.
func Catalog(st state.State) *spec.Spec { return convert.Catalog(st) }

func getCatalog(ctx context.Context, st state.State, _ *ReadParams) (catalog wire.Catalog, err error) {
	if err = reserveRows(ctx, len(st.Whole().Hosts)); err == nil && st.Desired != nil {
		catalog.Spec, err = convert.EncodeSpec(convert.Catalog(st))
	}
	return catalog, err
}

// scopeOf returns the part of the fleet that a request is about.
func scopeOf(ctx context.Context) scope.Scope { return callOf(ctx).scope }

// selectScope sets the scope of a request to a route that knows stacks.
func (h *Handler) selectScope(r *http.Request, c *call) error {
	name, err := scope.TakeName(r.URL, r.Header.Values(wire.StackHeader))
	if err == nil {
		c.scope, err = scope.Select(h.Planner.State(), c.caller, name)
	}
	return err
}

// redactError redacts an error for a stack's credential.
func (h *Handler) redactError(ctx context.Context, err error) error {
	if err == nil || !scopeOf(ctx).Confined {
		return err
	}
	if e := AsError(err); e.Code == wire.CodeFailed || e.Code == wire.CodeRefused || e.Code == wire.CodeOverQuota {
		return scopeOf(ctx).RedactError(h.Planner.State(), e)
	}
	return err
}

// describeStackParameters adds the two ways to select a stack to a route in the OpenAPI document.
func describeStackParameters(op *huma.Operation) {
	name := &huma.Schema{Type: huma.TypeString}
	op.Parameters = append(op.Parameters, &huma.Param{
		Name: scope.Parameter, In: "query", Schema: name,
		Description: "only this stack; addresses in the request may then omit its prefix",
	}, &huma.Param{Name: wire.StackHeader, In: "header", Schema: name, Description: "the same as the parameter stack"})
}
