package api

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/server/api/convert"
	"github.com/novaplan/novaplan/planner"
)

type poolUsageInput struct {
	Pool string `query:"pool" maxLength:"4096" doc:"the name or path of the only pool to read"`
	Host string `query:"host" maxLength:"1024" doc:"the name of the only host to ask"`
}

func (h *Handler) registerPoolRoutes() {
	register(h, viewers(), huma.Operation{
		OperationID: "pool-usage", Method: http.MethodGet, Path: "/v1/pools/usage", Tags: []string{"look"},
		Summary:     "What fills each pool: guests, volumes, snapshots, backups, replicas, trash and images",
		Description: "The hosts list their files for each request.",
	}, h.poolUsage)
}

func (h *Handler) poolUsage(ctx context.Context, req *poolUsageInput) (*out[wire.PoolUsages], error) {
	port, ok := h.Planner.(Pools)
	if !ok {
		return nil, h.readOnlyError()
	}
	all, err := port.PoolUsage(ctx, req.Pool, req.Host)
	if err != nil {
		return nil, err
	}
	return respond(wire.PoolUsages{Pools: convert.Each(all, func(u *planner.PoolUsage) wire.PoolUsage {
		w := wire.PoolUsage{Name: u.Name, Path: u.Pool.Dir(), Size: u.Size, Free: u.Free, Problem: u.Problem}
		if !u.Pool.Shared {
			w.Host = h.hostName(u.Host)
		}
		w.Shares = convert.Each(u.Shares, func(s *planner.PoolShare) wire.PoolShare {
			return wire.PoolShare{Kind: s.Kind, Of: string(s.Of), Bytes: s.Bytes}
		})
		return w
	})})
}
