package api

import (
	"context"
	"slices"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
)

// IdleExecutor is an optional interface of an Executor that runs no operations until a plan is approved.
type IdleExecutor interface {
	// EndCancelled runs the cancelled operations, and no others, unless the executor is at work anyway.
	EndCancelled(ctx context.Context) error
}

func (h *Handler) cancelOperations(
	ctx context.Context, req *in[wire.CancelOperationsRequest],
) (*out[wire.Cancellation], error) {
	if req.Body.All == (len(req.Body.Targets) > 0) {
		return nil, &wire.Error{Code: wire.CodeInvalid, Message: "name either targets or all"}
	}
	if h.Record == nil {
		return nil, h.readOnlyError()
	}
	st := h.Record.State()
	ids, err := scopeOf(ctx).SelectForCancel(st, req.Body.Targets)
	if err == nil && !req.Body.DryRun {
		err = h.commitCancel(ctx, st, ids, req.Body.By)
	}
	if err != nil {
		return nil, err
	}
	result := wire.Cancellation{Operations: []wire.CancelledOperation{}}
	for _, o := range h.lookUpOperations(ctx, st.WithDependents(ids)) {
		recorded, _ := st.Operations.Get(o.ID)
		result.Operations = append(result.Operations, wire.CancelledOperation{
			Operation: o, Request: recorded.Request,
			Waits: h.withParkedCause(ctx, wire.Operation{ID: o.ID, Phase: o.Phase}).Error,
		})
	}
	return respond(result)
}

// commitCancel cancels those of the operations that are neither over nor cancelled.
func (h *Handler) commitCancel(ctx context.Context, st state.State, ids []string, by string) error {
	ids = slices.DeleteFunc(slices.Clone(ids), func(id string) bool {
		op, _ := st.Operations.Get(id)
		return op.Phase.Final() || op.CancelReason != ""
	})
	if c := callOf(ctx); len(ids) > 0 {
		result, err := h.Record.Propose(ctx, state.Command{Cancel: &state.Cancel{
			Operations: ids, Running: true, Reason: state.CancelledByHand + " by " + c.actor(by),
			By: c.actor(by), Request: c.requestID, From: c.caller.From,
		}})
		if err != nil {
			return err
		}
		if result.Refused != nil {
			return result.Refused
		}
	}
	if idle, ok := h.Executor.(IdleExecutor); ok {
		return idle.EndCancelled(ctx)
	}
	return nil
}
