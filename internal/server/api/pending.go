package api

import (
	"context"
	"fmt"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/convert"
	"github.com/novaplan/novaplan/planner"
)

func (h *Handler) registerPendingRoutes() {
	register(h, viewers().orStale().forStacks(), huma.Operation{
		OperationID: "plans", Method: http.MethodGet, Path: "/v1/plans", Tags: []string{"plan"},
		Summary: "Plans that wait for approval; plan and apply take their id in from.pending",
	}, blocking(h, h.listPendingPlans))
	register(h, operators().forStacks(), huma.Operation{
		OperationID: "submit-plan", Method: http.MethodPost, Path: "/v1/plans", Tags: []string{"plan"},
		Summary:      "Leave a plan that was seen for somebody to approve, in place of what waits for the same stack",
		MaxBodyBytes: maxSpecBody, SkipValidateBody: true,
	}, h.submitPlan)
	register(h, operators().forStacks(), huma.Operation{
		OperationID: "drop-plan", Method: http.MethodDelete, Path: "/v1/plans/{id}", Tags: []string{"plan"},
		Summary: "Forget a plan that waits", DefaultStatus: http.StatusOK,
	}, h.dropPlan)
}

func (h *Handler) listPendingPlans(ctx context.Context, st state.State, _ *ReadParams) (wire.PendingPlans, error) {
	found := wire.PendingPlans{Plans: []wire.PendingPlan{}}
	for _, p := range scopeOf(ctx).Narrow(st).Plans.All() {
		found.Plans = append(found.Plans, convert.FromPendingPlan(p))
	}
	return found, nil
}

// findPendingPlan returns a plan that waits for approval, or an error that lists the pending plans.
func findPendingPlan(st state.State, id string) (*state.PendingPlan, error) {
	if p, ok := st.Plans.Get(id); ok {
		return p, nil
	}
	e := &wire.Error{Code: wire.CodeNotFound, Message: fmt.Sprintf("no plan %s waits for approval", id)}
	for other := range st.Plans.All() {
		e.Detail = append(e.Detail, "There is "+other+".")
	}
	if len(e.Detail) == 0 {
		e.Detail = []string{"None does: it was approved, dropped, or a newer one took its place."}
	}
	return nil, e
}

// submitPlan stores a plan in the record. Submitting the same plan again returns the same id.
func (h *Handler) submitPlan(ctx context.Context, req *in[wire.SubmitRequest]) (*out[wire.Submitted], error) {
	if h.Executor == nil {
		return nil, h.readOnlyError()
	}
	if req.Body.Spec == nil {
		return nil, &wire.Error{Code: wire.CodeInvalid, Message: "a plan that is left for approval must include its spec"}
	}
	if scopeOf(ctx).Confined && hasTooMuchText(&req.Body) {
		return nil, &wire.Error{
			Code: wire.CodeInvalid, Message: "the message of a plan has 16 KiB at most, and its other texts 256 KiB",
		}
	}
	desired, err := h.decodeRequestSpec(ctx, req.Body.Spec)
	if err == nil {
		err = checkSealedSecrets(h.Keys, desired)
	}
	if err != nil {
		return nil, err
	}
	c, r := callOf(ctx), &req.Body
	a := planner.Approval{
		Spec: desired, Base: r.Base, Digest: r.Digest, By: c.actor(r.By), Message: r.Message, Commit: r.Commit,
		Request: c.requestID,
	}
	h.setProvenance(&a, wire.From{}, r.Provenance)
	id, err := h.Executor.Submit(ctx, planner.Submitted{Approval: a, Summary: r.Summary, Why: r.Why, Folder: r.Folder})
	return &out[wire.Submitted]{Body: wire.Submitted{ID: id}}, err
}

// maxTenantPlanText limits the description that a tenant's pending plan keeps, in bytes.
const maxTenantPlanText = 256 << 10

// hasTooMuchText reports whether a plan exceeds a tenant's limits. Its message goes into the revision.
func hasTooMuchText(r *wire.SubmitRequest) bool {
	size := len(r.Digest) + len(r.Summary) + len(r.Folder)
	for _, clause := range r.Why {
		size += len(clause) + 1
	}
	return size > maxTenantPlanText || len(r.Message)+len(r.Commit) > maxTenantMessage
}

type dropInput struct {
	ID     string `path:"id"`
	Reason string `query:"reason" maxLength:"200" doc:"for the history"`
}

func (h *Handler) dropPlan(ctx context.Context, req *dropInput) (*out[struct{}], error) {
	if h.Record == nil {
		return nil, h.readOnlyError()
	}
	c := callOf(ctx)
	if _, ok := c.scope.Narrow(h.Planner.State()).Plans.Get(req.ID); !ok && c.scope.Confined {
		return nil, &wire.Error{Code: wire.CodeNotFound, Message: "no plan " + req.ID + " waits"}
	}
	return &out[struct{}]{}, h.propose(ctx, state.Command{DropPlan: &state.DropPlan{
		ID: req.ID, Reason: req.Reason, By: c.caller.String(), Request: c.requestID, From: c.caller.From,
	}})
}

// auditApproval adds the approver's message about a pending plan to the history, where the reason for dropping one is.
func (h *Handler) auditApproval(a *planner.Approval, outcome *planner.Approved, message string) {
	if a.Pending == "" || message == "" || outcome.Stale || outcome.Repeated {
		return
	}
	h.notes.Write(state.Note{
		Kind: "plan", Message: fmt.Sprintf("plan %s approved: %.200s", a.Pending, message),
		By: a.By, From: a.Origin, Request: a.Request, Tenant: a.Tenant(),
	})
}
