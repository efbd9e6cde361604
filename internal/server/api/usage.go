package api

import (
	"context"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/server/api/scope"
	"github.com/novaplan/novaplan/spec"
)

func (h *Handler) registerUsageRoutes() {
	register(h, viewers().forStacks(), huma.Operation{
		OperationID: "usage", Method: http.MethodGet, Path: "/v1/usage", Tags: []string{"look"},
		Summary: "The processor, memory, disk and network use of each instance, and of each host's guests",
	}, h.getUsage)
	register(h, viewers().forStacks(), huma.Operation{
		OperationID: "usage-history", Method: http.MethodGet, Path: "/v1/usage/history", Tags: []string{"look"},
		Summary: "The use of one instance, or of a host's guests, in the last hours",
	}, h.getUsageHistory)
}

// seesUsage hides hosts from tenants, because their figures tell of other stacks.
func seesUsage(sc scope.Scope, a spec.Address) bool {
	return sc.Sees(a) && !(sc.Confined && a.Kind() == "host")
}

func (h *Handler) getUsage(ctx context.Context, _ *struct{}) (*out[*wire.FleetUsage], error) {
	if err := h.reservePlan(ctx, nil); err != nil {
		return nil, err
	}
	answer := &wire.FleetUsage{Usage: map[string]*wire.Usage{}}
	if meter, ok := h.Planner.(UsageMeter); ok {
		for address, use := range meter.Usage(ctx) {
			if seesUsage(scopeOf(ctx), spec.Address(address)) {
				answer.Usage[address] = use
			}
		}
	}
	return respond(answer)
}

type usageHistoryInput struct {
	Address string `query:"address" required:"true" maxLength:"1024" doc:"such as instance.web[0] or host.kvm1"`
	Hours   int    `query:"hours" minimum:"1" maximum:"6" default:"1"`
}

func (h *Handler) getUsageHistory(ctx context.Context, req *usageHistoryInput) (*out[*wire.UsageHistory], error) {
	address, err := scopeOf(ctx).ParseAddress(req.Address)
	if err != nil {
		return nil, err
	}
	st := h.Planner.State()
	_, exists := st.Instances.Get(string(address))
	if d := st.Desired; d != nil && !exists {
		exists = d.Index.Hosts[address] != nil || d.Index.Instances[address] != nil
	}
	switch {
	case !exists || !scopeOf(ctx).Sees(address):
		return nil, scope.NotFound(address)
	case !seesUsage(scopeOf(ctx), address):
		return nil, &wire.Error{Code: CodeForbidden, Message: "a host's usage needs a credential for the whole fleet"}
	case h.UsageHistory == nil:
		return respond(&wire.UsageHistory{Points: []wire.Usage{}})
	}
	return respond(new(h.UsageHistory(address, time.Duration(req.Hours)*time.Hour)))
}
