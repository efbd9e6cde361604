package api

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/export"
)

// registerExportRoutes registers the routes for stacks that the API owns.
func (h *Handler) registerExportRoutes() {
	register(h, operators().forStacks(), huma.Operation{
		OperationID: "export", Method: http.MethodPost, Path: "/v1/export", Tags: []string{"apply"},
		Summary: "The selected stack, which no folder may own yet, as the files of one; with user data in plain text",
	}, func(ctx context.Context, _ *struct{}) (*out[wire.Export], error) {
		folder, err := h.buildExport(ctx)
		if err != nil {
			return nil, err
		}
		h.audit(ctx, state.Note{Kind: "export", Message: "stack " + folder.Stack + " was read with its user data"})
		return respond(folder.Export)
	})
	register(h, operators().forStacks(), huma.Operation{
		OperationID: "hand-over", Method: http.MethodPost, Path: "/v1/export/hand-over", Tags: []string{"apply"},
		Summary:      "Give the selected stack to the folder that it was exported as; clients can then only read it",
		MaxBodyBytes: maxSpecBody,
	}, h.handOver)
	register(h, operators().forStacks(), huma.Operation{
		OperationID: "undelete", Method: http.MethodPost, Path: "/v1/trash/undelete", Tags: []string{"trash"},
		Summary: "Begin to restore a server that an OpenStack or EC2 client has deleted",
	}, h.undeleteServer)
}

func (h *Handler) buildExport(ctx context.Context) (*export.Folder, error) {
	secrets, ok := h.Sealer.(export.Secrets)
	switch {
	case !ok || h.Record == nil:
		return nil, h.readOnlyError()
	case !scopeOf(ctx).Selected:
		return nil, &wire.Error{Code: wire.CodeInvalid, Message: "which stack? Name it in " + wire.StackHeader}
	}
	if err := h.reservePlan(ctx, nil); err != nil {
		return nil, err
	}
	seen, err := h.Planner.Observe(ctx, nil)
	if err != nil {
		return nil, err
	}
	return export.Build(h.Planner.State(), seen, scopeOf(ctx).Tenant, secrets)
}

func (h *Handler) handOver(ctx context.Context, req *in[wire.HandOverRequest]) (*out[wire.HandedOver], error) {
	read, err := h.decodeRequestSpec(ctx, req.Body.Spec)
	if err != nil {
		return nil, err
	}
	folder, err := h.buildExport(ctx)
	if err != nil {
		return nil, err
	}
	c := callOf(ctx)
	if err := folder.HandOver(ctx, h.propose, req.Body.Version, read, state.HandOver{
		Manifest: state.Revision{By: c.actor(req.Body.By)}, Request: c.requestID, From: c.caller.From,
	}); err != nil {
		return nil, err
	}
	return respond(wire.HandedOver{Revision: h.Planner.State().Head(folder.Stack)})
}

func (h *Handler) undeleteServer(ctx context.Context, req *in[wire.UndeleteRequest]) (*out[struct{}], error) {
	st, c := h.Planner.State(), callOf(ctx)
	if trash, ok := st.Trash.Get(req.Body.ID); !ok || !c.scope.Owns(trash.Instance) {
		return nil, &wire.Error{Code: wire.CodeNotFound, Message: req.Body.ID + " is not in the trash"}
	}
	puts, refused := st.RestorePuts(req.Body.ID)
	if refused != nil {
		return nil, refused
	}
	return &out[struct{}]{}, h.propose(ctx, state.Command{Want: &state.PutObjects{
		Stack: puts[0].Address.Tenant(), Puts: puts, By: c.actor(req.Body.By), Request: c.requestID,
		From: c.caller.From,
	}})
}
