package api

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/auth"
	"github.com/novaplan/novaplan/internal/server/api/convert"
	"github.com/novaplan/novaplan/internal/server/api/problem"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

func (h *Handler) registerApplyRoutes() {
	register(h, operators().forStacks(), huma.Operation{
		OperationID: "apply", Method: http.MethodPost, Path: "/v1/apply", Tags: []string{"apply"},
		Summary: "Approve a plan that was seen",
		Description: "The work goes on when the client goes away. With Accept: text/event-stream the answer is what " +
			"happens, until " +
			"nothing of it is under way any more. When the plan would be another one now, " +
			"nothing is approved and the problem " +
			"(or the event stale) holds the new plan. A repeated Idempotency-Key is answered with what became of " +
			"the first.",
		MaxBodyBytes: maxSpecBody, SkipValidateBody: true,
		Responses: map[string]*huma.Response{"200": {Description: "It is approved", Content: map[string]*huma.MediaType{
			"application/json":  {Schema: h.schemaOf(wire.Applied{})},
			"text/event-stream": {Schema: h.schemaOf(wire.Event{})},
		}}},
	}, h.applyPlan)
	register(h, viewers().forStacks(), huma.Operation{
		OperationID: "follow", Method: http.MethodGet, Path: "/v1/requests/{request}/events", Tags: []string{"apply"},
		Summary: "Stream the events of a request until all its operations have ended",
		Responses: map[string]*huma.Response{"200": {Description: "Events", Content: map[string]*huma.MediaType{
			"text/event-stream": {Schema: h.schemaOf(wire.Event{})},
		}}},
	}, h.followRequest)
	register(h, operators().forStacks(), huma.Operation{
		OperationID: "cancel", Method: http.MethodPost, Path: "/v1/cancel", Tags: []string{"apply"},
		Summary:          "Start nothing further of a request; what runs is finished",
		SkipValidateBody: true,
	}, h.cancel)
	register(h, operators().forStacks(), huma.Operation{
		OperationID: "cancel-operations", Method: http.MethodPost, Path: "/v1/operations/cancel", Tags: []string{"apply"},
		Summary: "Withdraw pending operations, and undo running ones that aren't past their point of no return",
	}, h.cancelOperations)
}

type applyInput struct {
	Accept string `header:"Accept"`
	Key    string `header:"Idempotency-Key" maxLength:"64"`
	Body   wire.ApplyRequest
}

// applyPlan approves a plan and reports its outcome. The controller owns the work, so it continues if the client
// disconnects.
func (h *Handler) applyPlan(ctx context.Context, req *applyInput) (*huma.StreamResponse, error) {
	if h.Executor == nil {
		return nil, h.readOnlyError()
	}
	approval, err := h.buildApproval(ctx, req)
	if err == nil {
		err = checkMayAsk(callOf(ctx).caller, approval.Options.Asks)
	}
	if err == nil {
		err = checkOverlap(h.Planner.State(), &approval, req.Body.Unattended)
	}
	if err != nil {
		return nil, err
	}
	limit := 0
	if !h.Shared {
		limit = 1
	}
	if !h.applies.Begin(time.Now(), limit) {
		return nil, &wire.Error{Code: wire.CodeBusy, Message: "another apply is running", Detail: []string{fmt.Sprintf(
			"It is novaplan %s, process %d. Wait for it, or end its work with `novaplan cancel`.",
			h.Identity.Command, h.Identity.PID)}}
	}
	streams := strings.Contains(req.Accept, sseContentType)
	handed := false // true once the response body is responsible for ending the apply
	defer func() {
		if !handed {
			h.applies.End()
		}
	}()
	progress := h.followProgress(ctx) // subscribe before Approve, so that no progress is missed
	approved, err := h.Executor.Approve(context.WithoutCancel(ctx), approval)
	if err != nil || approved.Stale && !streams {
		if err == nil {
			err = h.stalePlanError(ctx, approved.Plan, &approval)
		}
		return nil, err
	}
	h.auditApproval(&approval, &approved, req.Body.Message)
	h.requests.put(approval.Tenant()+"/"+approval.Request, approved.Operations)
	handed = true
	return &huma.StreamResponse{Body: func(hc huma.Context) {
		defer h.applies.End()
		_, w := humago.Unwrap(hc)
		if !streams {
			writeJSON(w, wire.Applied{
				Request: approval.Request, Revision: approved.Revision,
				Operations: h.lookUpOperations(ctx, approved.Operations),
				Repeated:   approved.Repeated,
			})
			return
		}
		h.streamApply(ctx, newSSEStream(w), &approval, &approved, progress)
	}}, nil
}

// streamApply streams the outcome of an approval, then the progress of its operations until they have ended.
func (h *Handler) streamApply(
	ctx context.Context, s *sseStream, a *planner.Approval, approved *planner.Approved,
	progress <-chan planner.Progress,
) {
	endApply := func() {}
	if !approved.Stale && approved.Revision > a.Base {
		endApply = h.overlaps.Begin(h.Planner.State(), approved.Revision)
		defer endApply()
	}
	if approved.Stale {
		s.Send(wire.Event{
			FormatVersion: wire.EventFormat, Type: wire.EventStale,
			Plan: h.wirePlan(ctx, approved.Plan, nil, a.Spec, a.Options),
		})
		return
	}
	s.Send(wire.Event{
		FormatVersion: wire.EventFormat, Type: wire.EventApproved,
		Revision: approved.Revision, Operations: h.lookUpOperations(ctx, approved.Operations),
	})
	// The work may take hours, and following it needs neither the spec nor the plan.
	a.Spec, approved.Plan = nil, nil
	callOf(ctx).reserved.Release()
	if h.streamProgress(ctx, s, approved.Operations, progress) {
		endApply() // before the client gets the result and can start its next command
		h.sendResult(ctx, s, approved.Operations)
	}
}

func (h *Handler) stalePlanError(ctx context.Context, plan *plan.Plan, a *planner.Approval) error {
	p := problem.From(&wire.Error{
		Code: wire.CodeStale, Message: "the fleet or its record changed since the plan was made",
		Detail: []string{"Nothing was changed. The plan as it is now comes with this answer."},
	}, requestIDOf(ctx))
	p.Plan = h.wirePlan(ctx, plan, nil, a.Spec, a.Options)
	return p
}

// maxTenantMessage limits the text that each revision of a tenant keeps, in bytes.
const maxTenantMessage = 16 << 10

func (h *Handler) buildApproval(ctx context.Context, in *applyInput) (planner.Approval, error) {
	req := &in.Body
	opts, err := parsePlanOptions(req.Options)
	if err = cmp.Or(err, scopeOf(ctx).TakeAnswers(req.ExternalAnswers, &opts)); err != nil {
		return planner.Approval{}, err
	}
	c := callOf(ctx)
	if !c.scope.Confined { // A tenant's digest leaves out the hosts.
		opts.Destinations = make(map[spec.Address]spec.Address, len(req.Destinations))
		for instance, host := range req.Destinations {
			opts.Destinations[spec.Address(instance)] = spec.Address(host)
		}
	}
	a := planner.Approval{
		Options: opts, Base: req.Base, Digest: req.Digest, By: c.actor(req.By), Origin: c.caller.From,
		Message: req.Message, Commit: req.Commit, Pending: req.From.Pending,
	}
	for _, id := range []string{in.Key, req.Request, c.requestID} {
		if a.Request == "" {
			a.Request = id
		}
	}
	if !isValidRequestID(a.Request) {
		return a, &wire.Error{
			Code: wire.CodeInvalid, Message: "a request id has up to 64 letters, digits, dots, dashes and underscores",
		}
	}
	if c.scope.Confined && len(a.Message)+len(a.Commit) > maxTenantMessage {
		return a, &wire.Error{Code: wire.CodeInvalid, Message: "the message of an apply has 16 KiB at most"}
	}
	if p, ok := h.Planner.State().Plans.Get(req.From.Pending); ok {
		a.Message = joinMessages(p.Manifest.Message, a.Message)
	}
	a.Spec, err = h.resolveApplySpec(ctx, req)
	if err == nil {
		a.Options, err = c.scope.Options(h.Planner.State(), opts, a.Spec)
	}
	h.setProvenance(&a, req.From, req.Provenance)
	req.Spec = nil                   // or it would stay in memory for as long as the work is followed
	if err == nil && !opts.Destroy { // destroying needs no secrets
		err = checkSealedSecrets(h.Keys, a.Spec)
	}
	return a, err
}

// joinMessages returns the message of a pending plan's revision: its author's, followed by its approver's.
func joinMessages(author, approver string) string {
	if author == "" || approver == "" || author == approver {
		return cmp.Or(author, approver)
	}
	return author + " (approved: " + approver + ")"
}

func (h *Handler) lookUpOperations(ctx context.Context, ids []string) []wire.Operation {
	st := h.Planner.State()
	redact := scopeOf(ctx).Redactor(st)
	out := make([]wire.Operation, 0, len(ids))
	for _, id := range scopeOf(ctx).Operations(st, ids) {
		if o, ok := st.Operations.Get(id); ok {
			one := convert.FromOperation(o)
			one.Error = redact(one.Error)
			out = append(out, one)
		}
	}
	return out
}

// cancel keeps further operations from starting: those of one request on a shared controller, and all of them on a
// controller that runs inside a command.
func (h *Handler) cancel(ctx context.Context, req *in[wire.CancelRequest]) (*out[struct{}], error) {
	if h.Executor == nil {
		return nil, h.readOnlyError()
	}
	c := callOf(ctx)
	if h.Shared || c.scope.Confined || c.caller.Kind != auth.Local && req.Body.Request != "" {
		return &out[struct{}]{}, h.cancelPending(ctx, req.Body.Request)
	}
	if req.Body.Abort {
		h.Executor.Abort()
	} else {
		h.Executor.Halt()
	}
	return respond(struct{}{})
}

// cancelPending cancels the operations of a request that haven't started.
func (h *Handler) cancelPending(ctx context.Context, request string) error {
	if h.Record == nil || request == "" {
		return &wire.Error{Code: wire.CodeInvalid, Message: "name the request whose operations to cancel"}
	}
	c := callOf(ctx)
	command := state.Cancel{
		Reason: state.CancelledByHand + " by " + c.caller.String(), By: c.caller.String(),
		Request: c.requestID, From: c.caller.From,
	}
	return Withdraw(ctx, h.Record, command, func(st state.State) []string { return c.scope.Cancellable(st, request) })
}

// Withdraw commits command for the pending operations that choose returns, if any. The record refuses the whole command
// if one of them has started meanwhile, so Withdraw then chooses again.
func Withdraw(ctx context.Context, rec Record, command state.Cancel, choose func(state.State) []string) error {
	for ids := choose(rec.State()); len(ids) > 0; {
		attempt := command
		attempt.Operations = ids
		r, err := rec.Propose(ctx, state.Command{Cancel: &attempt})
		if err != nil || r.Refused == nil {
			return err
		}
		if ids = choose(rec.State()); slices.Equal(ids, attempt.Operations) {
			return r.Refused
		}
	}
	return nil
}
