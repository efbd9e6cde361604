package api

import (
	"context"
	"net/http"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	"github.com/novaplan/novaplan/cluster/api/internal/budget"
	"github.com/novaplan/novaplan/cluster/api/internal/convert"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
)

func (h *Handler) registerOperationRoutes() {
	register(h, viewers().orStale(), huma.Operation{
		OperationID: "operations", Method: http.MethodGet, Path: "/v1/operations", Tags: []string{"apply"},
		Summary: "What is being done, and what was done lately",
	}, h.listOperations)
	register(h, viewers().orStale(), huma.Operation{
		OperationID: "operation", Method: http.MethodGet, Path: "/v1/operations/{id}", Tags: []string{"apply"},
		Summary: "One operation",
	}, h.getOperation)
}

type operationsInput struct {
	ReadParams
	Request string `query:"request" doc:"only those of this request"`
	Phase   string `query:"phase" doc:"only those in this phase"`
}

func (h *Handler) listOperations(ctx context.Context, req *operationsInput) (*out[wire.Operations], error) {
	st, err := h.awaitRecord(ctx, &req.ReadParams)
	if err != nil {
		return nil, err
	}
	if err := callOf(ctx).reserved.GrowForWork(ctx, int64(st.Operations.Len())*budget.CostOfOperation); err != nil {
		return nil, err
	}
	found := wire.Operations{Operations: []wire.OperationDetail{}}
	for _, o := range st.Operations.All() {
		if (req.Request == "" || o.Request == req.Request) && (req.Phase == "" || string(o.Phase) == req.Phase) {
			found.Operations = append(found.Operations, convert.FromOperationDetail(o))
		}
	}
	slices.SortFunc(found.Operations, func(a, b wire.OperationDetail) int { return state.CompareIDs(a.ID, b.ID) })
	return respond(found)
}

type operationInput struct {
	ReadParams
	ID string `path:"id"`
}

func (h *Handler) getOperation(ctx context.Context, req *operationInput) (*out[wire.OperationDetail], error) {
	st, err := h.awaitRecord(ctx, &req.ReadParams)
	if err != nil {
		return nil, err
	}
	o, ok := st.Operations.Get(req.ID)
	if !ok {
		return nil, &wire.Error{
			Code: CodeNotFound, Message: "there is no operation " + req.ID + ", or it ended long ago",
		}
	}
	return respond(convert.FromOperationDetail(o))
}
