package api

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

func (h *Handler) registerSecretRoutes() {
	register(h, admins(), huma.Operation{
		OperationID: "secret-keys", Method: http.MethodGet, Path: "/v1/secrets/keys", Tags: []string{"plan"},
		Summary: "How many secrets of the record were sealed with which key: those that are needed can't be dropped",
	}, h.countSecrets)
}

func (h *Handler) countSecrets(context.Context, *struct{}) (*out[wire.SecretKeys], error) {
	if h.Keys == nil {
		return nil, h.readOnlyError()
	}
	counts, err := countKeyUsage(h.Keys, h.Planner.State())
	if err != nil {
		return nil, err
	}
	return respond(counts)
}
