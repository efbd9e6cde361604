package api

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/server/api/scope"
	"github.com/novaplan/novaplan/spec"
)

func (h *Handler) registerPowerRoutes() {
	register(h, operators().forStacks(), huma.Operation{
		OperationID: "power", Method: http.MethodPost, Path: "/v1/instance/power", Tags: []string{"plan"},
		Summary: "Begin to start or stop an instance of a stack that API clients own",
	}, h.setPower)
}

func (h *Handler) setPower(ctx context.Context, req *in[wire.PowerRequest]) (*struct{}, error) {
	address, err := scopeOf(ctx).ParseAddress(req.Body.Address)
	if err != nil {
		return nil, err
	}
	st, c := h.Planner.State(), callOf(ctx)
	switch _, exists := st.Instances.Get(string(address)); {
	case !exists || !scopeOf(ctx).Owns(address):
		return nil, scope.NotFound(address)
	case !st.OwnedByAPI(address.Tenant()):
		return nil, &wire.Error{
			Code: wire.CodeRefused, Message: "a folder owns " + string(address),
			Detail: []string{"Run " + advise.Command("start %s", address) + " or " +
				advise.Command("stop %s", address) + " in that folder."},
		}
	case h.SetPower == nil:
		return nil, &wire.Error{Code: wire.CodeReadOnly, Message: "only a server changes the stacks of API clients"}
	}
	return nil, h.SetPower(ctx, c.caller, c.requestID, address, spec.Power(req.Body.State))
}
