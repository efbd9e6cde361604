package api

import (
	"context"
	"fmt"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
)

// registerConfigRoutes has no route that sets a block, since only members may.
func (h *Handler) registerConfigRoutes() {
	register(h, admins(), huma.Operation{
		OperationID: "config-blocks", Method: http.MethodGet, Path: "/v1/config", Tags: []string{"members"},
		Summary: "The blocks of server.hcl that hold for all members, without their secrets",
	}, h.listConfigBlocks)
	register(h, admins(), huma.Operation{
		OperationID: "delete-config-block", Method: http.MethodDelete, Path: "/v1/config/{id}",
		Tags: []string{"members"}, Summary: "Take a block out of force on all members", DefaultStatus: http.StatusOK,
	}, h.deleteConfigBlock)
}

func (h *Handler) listConfigBlocks(ctx context.Context, _ *struct{}) (*out[wire.ConfigBlocks], error) {
	found := wire.ConfigBlocks{Blocks: []wire.ConfigBlock{}}
	for name, b := range h.Planner.State().ConfigBlocks.All() {
		found.Blocks = append(found.Blocks, wire.ConfigBlock{
			Name: name, Summary: b.Summary, Member: b.Member, Since: b.Since,
		})
	}
	return respond(found)
}

func (h *Handler) deleteConfigBlock(ctx context.Context, req *idInput) (*out[struct{}], error) {
	b, known := h.Planner.State().ConfigBlocks.Get(req.ID)
	if !known {
		return nil, &wire.Error{
			Code: wire.CodeNotFound, Message: fmt.Sprintf("the fleet has no block %.80q", req.ID),
			Detail: []string{"`novaplan operator config list` shows the names."},
		}
	}
	c := callOf(ctx)
	return &out[struct{}]{}, h.propose(ctx, state.Command{SetConfigBlock: &state.SetConfigBlock{
		Name: req.ID, Was: b.Version, By: c.caller.String(), Request: c.requestID, From: c.caller.From,
	}})
}
