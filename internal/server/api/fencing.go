package api

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/status"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/spec"
)

func (h *Handler) registerFencingRoutes() {
	register(h, admins(), huma.Operation{
		OperationID: "fence", Method: http.MethodPost, Path: "/v1/host/fence", Tags: []string{"apply"},
		Summary: "Switch a host off and prove it, so that its guests may run elsewhere",
	}, func(ctx context.Context, req *in[wire.FenceRequest]) (*out[wire.Host], error) {
		return h.switchHost(ctx, "fence", Fencer.Fence, req.Body)
	})
	register(h, admins(), huma.Operation{
		OperationID: "unfence", Method: http.MethodPost, Path: "/v1/host/unfence", Tags: []string{"apply"},
		Summary: "Switch a fenced host on, so that it is checked and takes instances again",
	}, func(ctx context.Context, req *in[wire.FenceRequest]) (*out[wire.Host], error) {
		return h.switchHost(ctx, "unfence", Fencer.Unfence, req.Body)
	})
}

func (h *Handler) switchHost(
	ctx context.Context, verb string, act func(Fencer, context.Context, planner.FenceRequest) error,
	req wire.FenceRequest,
) (*out[wire.Host], error) {
	fencer, ok := h.Executor.(Fencer)
	if !ok {
		return nil, h.readOnlyError()
	}
	st, address := h.Planner.State(), spec.Address(req.Address)
	if st.HostMode(address) == "" {
		return nil, &wire.Error{Code: wire.CodeNotFound, Message: "the applied spec has no host at " + req.Address}
	}
	// The stages have events, but those lack the caller's address and the requests that were refused.
	if isPoll := verb == "unfence" && req.ByHand && st.HostFencing(address).Stage == state.HostReturning; !isPoll {
		h.audit(ctx, state.Note{Kind: "host", Address: address, Message: verb + " requested"})
	}
	// A client that hangs up must not leave a host switched off without the proof that frees its guests.
	err := act(fencer, context.WithoutCancel(ctx), planner.FenceRequest{
		Host: address, By: callOf(ctx).actor(req.By), IfSilent: req.IfSilent, ByHand: req.ByHand,
		NoAutostart: req.NoAutostart,
	})
	if err != nil {
		return nil, err
	}
	host, _ := status.Host(h.Planner.State(), h.lastObserved(), address, status.Options{})
	return respond(host)
}
