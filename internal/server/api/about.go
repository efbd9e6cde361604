package api

import (
	"context"
	"net/http"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

// registerAboutRoutes registers the routes that describe the API and the responding member.
func (h *Handler) registerAboutRoutes() {
	register(h, anyone(), huma.Operation{
		OperationID: "openapi", Method: http.MethodGet, Path: "/openapi.json", Tags: []string{"about"},
		Summary: "This document",
	}, func(context.Context, *struct{}) (*rawOutput, error) {
		data, err := h.OpenAPI()
		return &rawOutput{ContentType: "application/openapi+json", Body: data}, err
	})
	register(h, anyone(), huma.Operation{
		OperationID: "health", Method: http.MethodGet, Path: "/v1/health", Tags: []string{"about"},
		Summary: "Whether this member works, and whether it knows a leader",
	}, func(context.Context, *struct{}) (*out[wire.Health], error) {
		leader, self := h.Leader()
		return respond(wire.Health{
			OK: self || leader != "", Leads: self, Leader: leader, Index: h.Planner.State().Index,
		})
	})
	register(h, viewers().onAnyMember().atAnyLevel().forStacks(), huma.Operation{
		OperationID: "identity", Method: http.MethodGet, Path: "/v1/identity", Tags: []string{"about"},
		Summary: "Who answers, and which fleet it is about",
	}, func(ctx context.Context, _ *struct{}) (*out[wire.Identity], error) {
		id := h.Identity
		st := h.Planner.State()
		id.Level, id.Stack, id.HostStack = st.Level, callOf(ctx).caller.Tenant, scopeOf(ctx).HostStack(st)
		if st.ClusterID != "" {
			id.Cluster, id.Fleet = st.ClusterID, st.Fleet
		}
		id.Addresses = h.memberAddresses(ctx)
		return respond(id)
	})
}

// memberAddresses tells clients where else they can reach the cluster.
func (h *Handler) memberAddresses(ctx context.Context) string {
	if h.Members == nil {
		return ""
	}
	members, _ := h.Members.Members(ctx) // Without an answer, clients keep the addresses that they have.
	var addresses []string
	for _, m := range members {
		addresses = append(addresses, m.Address)
	}
	return strings.Join(addresses, ",")
}

type rawOutput struct {
	ContentType string `header:"Content-Type"`
	Body        []byte
}
