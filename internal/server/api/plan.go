package api

import (
	"cmp"
	"context"
	"fmt"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/convert"
	"github.com/novaplan/novaplan/internal/server/api/scope"
	"github.com/novaplan/novaplan/internal/server/api/status"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

func (h *Handler) registerPlanRoutes() {
	register(h, viewers().forStacks(), huma.Operation{
		OperationID: "plan", Method: http.MethodPost, Path: "/v1/plan", Tags: []string{"plan"},
		Summary:      "What would be done, and why; nothing is written",
		MaxBodyBytes: maxSpecBody, SkipValidateBody: true,
	}, h.computePlan)
	register(h, viewers().forStacks(), huma.Operation{
		OperationID: "explain", Method: http.MethodPost, Path: "/v1/explain", Tags: []string{"plan"},
		Summary:      "Why an instance is where it is, or where it would go",
		MaxBodyBytes: maxSpecBody, SkipValidateBody: true,
	}, h.explain)
	register(h, viewers().forStacks(), huma.Operation{
		OperationID: "seal", Method: http.MethodPost, Path: "/v1/seal", Tags: []string{"plan"},
		Summary:      "Seal secrets of a spec with the cluster's key, which never leaves the cluster",
		MaxBodyBytes: maxSpecBody, SkipValidateBody: true, // each instance may have user data of its own
	}, h.sealSecrets)
}

func (h *Handler) computePlan(ctx context.Context, req *in[wire.PlanRequest]) (*out[*wire.Plan], error) {
	text, options := req.Body.Text, req.Body.Options
	if text != "" && text != "normal" && text != "wide" {
		return nil, &wire.Error{
			Code: wire.CodeInvalid, Message: fmt.Sprintf("body.text: want normal or wide, not %.20q", text),
		}
	}
	e, err := h.resolvePlanSpec(ctx, &req.Body)
	if err != nil {
		return nil, err
	}
	plan, err := h.planEvaluated(ctx, e, options)
	if err != nil {
		return nil, err
	}
	if text != "" {
		h.addPlanText(plan, e.Spec,
			PlanTextOptions{Wide: text == "wide", Chosen: len(options.Target)+len(options.Exclude) > 0})
	}
	return respond(plan)
}

// resolvePlanSpec returns the spec that a request for a plan is about.
func (h *Handler) resolvePlanSpec(ctx context.Context, req *wire.PlanRequest) (*Evaluated, error) {
	if req.IsSet() {
		return h.resolveWritten(ctx, req)
	}
	s, err := h.resolveSpecOrFolder(ctx, req)
	return &Evaluated{Spec: s}, err
}

// resolveSpecOrFolder is resolveSpec for a plan, which may also be about the watched folder.
func (h *Handler) resolveSpecOrFolder(ctx context.Context, req *wire.PlanRequest) (*spec.Spec, error) {
	switch {
	case !req.Folder:
		return h.resolveSpec(ctx, req.Spec, req.From)
	case req.Spec != nil || req.From != (wire.From{}):
		return nil, &wire.Error{
			Code: wire.CodeInvalid, Message: "a request is about one spec: folder excludes spec and from",
		}
	case h.FolderSpec != nil && !scopeOf(ctx).Confined:
		if s, err := h.FolderSpec(); s != nil || err != nil {
			return s, err
		}
	}
	return nil, &wire.Error{Code: wire.CodeNotFound, Message: "this server has read no valid spec from a spec_dir"}
}

// addPlanText fills in the text of a plan for desired, which is nil for the applied spec.
func (h *Handler) addPlanText(plan *wire.Plan, desired *spec.Spec, opts PlanTextOptions) {
	if h.PlanText != nil {
		if desired == nil || desired.Tenant { // The host stack sets the limits of migrations.
			desired = h.Planner.State().Whole()
		}
		opts.Parallel = cmp.Or(desired.Migration.ParallelTotal, state.DefaultParallelTotal)
		plan.Text = h.PlanText(plan, opts)
	}
}

// PlanSpec is POST /v1/plan for an in-process caller, without the cost of encoding the spec and the plan. The secrets
// of desired must be sealed; nil stands for the applied spec.
func (h *Handler) PlanSpec(ctx context.Context, desired *spec.Spec, options wire.Options) (*wire.Plan, error) {
	st := h.Planner.State()
	opts, err := parsePlanOptions(options)
	if err == nil {
		opts, err = scopeOf(ctx).Options(st, opts, desired)
	}
	if err == nil && len(opts.Asks) == 0 { // the subject of an ask may be in the trash, so the planner checks it
		err = checkTargets(opts, desired, selectableBlocks(st, opts))
	}
	if err == nil && h.Shared && !opts.Destroy { // a local read-only command without the key seals with a temporary one
		err = checkSealedSecrets(h.Keys, desired)
	}
	if err != nil {
		return nil, err
	}
	opts.Answers.Failure = scope.SchedulerBar(callOf(ctx).caller, st, desired)
	plan, seen, err := h.Planner.Plan(ctx, desired, opts)
	if err != nil {
		return nil, err
	}
	return h.wirePlan(ctx, plan, seen, desired, opts), nil
}

// wirePlan converts a plan to wire form and adds the controller's identity and the observed hosts.
func (h *Handler) wirePlan(
	ctx context.Context, plan *plan.Plan, seen *observed.Fleet, desired *spec.Spec, opts plan.Options,
) *wire.Plan {
	st := h.Planner.State()
	if desired == nil || desired.Tenant {
		desired = convert.SpecInForce(st)
	}
	p := convert.FromPlan(plan)
	p.Version, p.Mode, p.ReadOnly, p.Destroy = h.Identity.Version, h.Identity.Mode, h.ReadOnly, opts.Destroy
	p.Hosts = convert.PlanHosts(desired, seen, st)
	scopeOf(ctx).Plan(st, p)
	return p
}

// sealSecrets seals texts for a client that has a spec but no key. No route unseals a secret.
func (h *Handler) sealSecrets(_ context.Context, req *in[wire.SealRequest]) (_ *out[wire.Sealed], err error) {
	sealer := h.Sealer
	if sealer == nil {
		return nil, h.readOnlyError()
	}
	if loader, ok := sealer.(KeyLoader); ok && len(req.Body.Texts) > 0 {
		if sealer, err = loader.WithKey(); err != nil {
			return nil, err
		}
	}
	sealed := wire.Sealed{Secrets: make([]wire.SealedText, 0, len(req.Body.Texts))}
	for _, text := range req.Body.Texts {
		s, err := sealer.Seal(text)
		if err != nil {
			return nil, err
		}
		sealed.Secrets = append(sealed.Secrets, wire.SealedText{HMAC: s.HMAC, Sealed: s.Sealed})
	}
	return respond(sealed)
}

func (h *Handler) explain(ctx context.Context, req *in[wire.ExplainRequest]) (*out[*wire.Explanation], error) {
	desired, err := h.decodeRequestSpec(ctx, req.Body.Spec)
	if err != nil {
		return nil, err
	}
	sc := scopeOf(ctx)
	if desired != nil {
		sc.Tenant = desired.TenantName()
	}
	address, err := sc.ParseAddress(req.Body.Address)
	if err != nil {
		return nil, err
	}
	if !sc.Widest().Owns(address) {
		return nil, scope.NotFound(address)
	}
	if why := scope.SchedulerBar(callOf(ctx).caller, h.Planner.State(), desired); why != "" {
		return nil, &wire.Error{Code: wire.CodeForbidden, Message: "the external scheduler can't be asked: " + why}
	}
	var found *planner.Explanation
	seen := h.LastObservation()
	cached := req.Body.Cached && desired == nil && seen != nil
	if cached {
		found = planner.Explain(h.Planner.State(), seen, seen.At, plan.Options{Explain: true}, address)
	}
	if !cached || found != nil && found.Questions != nil { // Only the controller asks an external scheduler.
		if found, err = h.Planner.Explain(ctx, desired, address); err != nil {
			return nil, err
		}
	}
	if found == nil {
		return nil, scope.NotFound(address)
	}
	st := h.Planner.State()
	e := status.Explain(found, st, convert.WholeWith(st, desired))
	sc.Explanation(st, e)
	return respond(e)
}
