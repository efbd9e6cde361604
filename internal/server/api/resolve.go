package api

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// Resolver is an optional interface of an Executor that ends the freezes of instances.
type Resolver interface {
	Resolve(ctx context.Context, req wire.ResolveRequest) (*wire.Copies, error)
}

func (h *Handler) registerResolveRoute() {
	register(h, admins(), huma.Operation{
		OperationID: "resolve", Method: http.MethodPost, Path: "/v1/instance/resolve", Tags: []string{"apply"},
		Summary: "List the copies of a frozen instance, or keep one and move the others to the trash",
	}, h.resolveInstance)
}

func (h *Handler) resolveInstance(ctx context.Context, req *in[wire.ResolveRequest]) (*out[*wire.Copies], error) {
	resolver, ok := h.Executor.(Resolver)
	if !ok {
		return nil, h.readOnlyError()
	}
	body := req.Body
	if _, ok := h.Planner.State().Instances.Get(body.Address); !ok {
		return nil, &wire.Error{Code: wire.CodeNotFound,
			Message: "the record has no " + body.Address + " on any host; `novaplan status` lists the instances"}
	}
	body.By = callOf(ctx).actor(body.By)
	if body.Keep != "" {
		h.audit(ctx, state.Note{Kind: "instance", Address: spec.Address(body.Address), Message: "resolve requested"})
		if h.Shared { // The merge of a large disk outlasts many a connection.
			ctx = context.WithoutCancel(ctx)
		}
	}
	copies, err := resolver.Resolve(ctx, body)
	if err != nil {
		return nil, err
	}
	return respond(copies)
}
