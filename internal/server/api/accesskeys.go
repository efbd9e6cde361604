package api

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/accesskey"
)

func (h *Handler) registerAccessKeyRoutes() {
	register(h, viewers().forStacks(), huma.Operation{
		OperationID: "create-access-key", Method: http.MethodPost, Path: "/v1/access-keys", Tags: []string{"tokens"},
		Summary: "Make an access key for EC2 clients: for one's own token, or as an admin for any",
	}, func(ctx context.Context, req *in[wire.AccessKeyRequest]) (*out[wire.AccessKey], error) {
		if err := refuseSession(callOf(ctx).caller, "an access key", "novaplan token ec2 create"); err != nil {
			return nil, err
		}
		key, err := h.accessKeys(callOf(ctx)).Create(ctx, h.Sealer, req.Body)
		return &out[wire.AccessKey]{Body: key}, err
	})
	register(h, viewers().forStacks(), huma.Operation{
		OperationID: "access-keys", Method: http.MethodGet, Path: "/v1/access-keys", Tags: []string{"tokens"},
		Summary: "The access keys of one's own token, or for an admin of all live tokens, without their secrets",
	}, func(ctx context.Context, _ *struct{}) (*out[wire.AccessKeys], error) {
		return respond(h.accessKeys(callOf(ctx)).List())
	})
	register(h, viewers().forStacks(), huma.Operation{
		OperationID: "revoke-access-key", Method: http.MethodDelete, Path: "/v1/access-keys/{id}",
		Tags: []string{"tokens"}, Summary: "Revoke an access key at once", DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, req *idInput) (*out[struct{}], error) {
		return &out[struct{}]{}, h.accessKeys(callOf(ctx)).Revoke(ctx, req.ID)
	})
}

func (h *Handler) accessKeys(c *call) accesskey.Request {
	propose := func(ctx context.Context, command state.Command) error {
		if err := h.requireLevel(ctx, state.LevelClients); err != nil {
			return err
		}
		return h.propose(ctx, command)
	}
	return accesskey.Request{State: h.Planner.State(), Caller: c.caller, ID: c.requestID, Propose: propose}
}

// AccessKeys returns the access keys as the admitted caller may manage them.
func (v *Visit) AccessKeys() accesskey.Request { return v.h.accessKeys(v.c) }

// AdmitHolder is Admit for a caller whose signature has proved an access key of the token.
func (v *Visit) AdmitHolder(ctx context.Context, token *state.Token) error {
	return v.Admit(v.h.Auth.HolderOf(ctx, token, v.c.caller.From))
}
