package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/internal/server/api/budget"
	"github.com/novaplan/novaplan/internal/server/api/convert"
	"github.com/novaplan/novaplan/internal/server/api/scope"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/whatif"
)

// FolderTrial is the result of trying a change on the files of a watched folder.
type FolderTrial struct {
	Outcome  *whatif.Outcome  // with sealed secrets; nil if the files can't be used
	Obstacle string           // why the files can't be used, as a clause; empty if there are none
	Check    func(*wire.Plan) // adds the errors that only the folder reveals; may be nil
}

func (h *Handler) registerWhatIfRoutes() {
	register(h, viewers().forStacks(), huma.Operation{
		OperationID: "whatif", Method: http.MethodPost, Path: "/v1/whatif", Tags: []string{"plan"},
		Summary: "The plan for another mode, count, state or size, or a new instance, and the edit for it; " +
			"nothing is written",
	}, h.planWhatIf)
	register(h, viewers().forStacks(), huma.Operation{
		OperationID: "whatif-choices", Method: http.MethodGet, Path: "/v1/whatif/choices", Tags: []string{"plan"},
		Summary: "The flavors, images, networks, keypairs and pools that the block of an instance can name",
	}, h.listChoices)
}

func (h *Handler) planWhatIf(ctx context.Context, req *in[wire.WhatIfRequest]) (*out[*wire.WhatIf], error) {
	change, trial, err := h.tryRequest(ctx, &req.Body)
	if err != nil {
		return nil, err
	}
	c := callOf(ctx)
	if err := c.reserved.GrowForPlan(ctx, h.Planner.State(), nil, nil); err != nil {
		return nil, err
	}
	o, options := trial.Outcome, wire.Options{}
	if req.Body.Alone && h.needsTarget(o, change) {
		options.Target = []string{string(change.Address)}
	}
	if o.Certainty == whatif.Exact {
		noteOtherChanges(o, h.Planner.State(), change.Address, options)
	}
	if o.Patch.HasComment && !c.caller.Role.Includes(state.Operator) {
		o.Patch = whatif.Patch{}
		o.Notef("The patch would quote a comment from the files, so only operators get it.")
	}
	answer := &wire.WhatIf{
		Certainty: string(o.Certainty), Patch: o.Patch.Text, Command: o.Patch.Command,
		Edits: convert.Each(o.Edits, func(e *whatif.Edit) wire.Edit { return wire.Edit(*e) }),
		Notes: append([]string{}, o.Notes...),
	}
	if o.Spec == nil {
		return respond(answer)
	}
	answer.Plan, err = h.PlanSpec(ctx, o.Spec, options)
	if err != nil {
		return nil, err
	}
	if req.Body.Alone {
		h.dropStandingWarnings(ctx, answer.Plan, change.Address)
	}
	if trial.Check != nil {
		trial.Check(answer.Plan)
	}
	h.addPlanText(answer.Plan, o.Spec, PlanTextOptions{})
	return respond(answer)
}

// tryRequest returns the subject of a request, and the spec that it leads to.
func (h *Handler) tryRequest(ctx context.Context, req *wire.WhatIfRequest) (whatif.Change, FolderTrial, error) {
	if req.Size != nil || req.New != nil {
		return h.trySize(ctx, req)
	}
	change, err := parseChange(ctx, req)
	if err != nil {
		return change, FolderTrial{}, err
	}
	trial, err := h.tryWithinBudget(ctx, change)
	return change, trial, err
}

// needsTarget reports whether the whole plan could do more than a change causes. A count isn't targeted without need,
// because that would hide the volumes that go with its instances.
func (h *Handler) needsTarget(o *whatif.Outcome, change whatif.Change) bool {
	return change.Mode != "" || change.State != "" ||
		o.Certainty == whatif.Exact && h.FolderDiffers != nil && h.FolderDiffers(h.Planner.State())
}

// dropStandingWarnings removes the warnings that the applied spec has too, except those about the subject. If that
// spec can't be planned, all stay.
func (h *Handler) dropStandingWarnings(ctx context.Context, plan *wire.Plan, subject spec.Address) {
	if len(plan.Warnings) == 0 {
		return
	}
	before, err := h.PlanSpec(ctx, h.Planner.State().Part(subject.Tenant()), wire.Options{})
	if err != nil {
		return
	}
	key := func(m wire.Message) string { return fmt.Sprintf("%q %q %q %q", m.Code, m.Address, m.Summary, m.Detail) }
	standing := map[string]bool{}
	for _, m := range before.Warnings {
		standing[key(m)] = m.Address != string(subject)
	}
	plan.Warnings = slices.DeleteFunc(plan.Warnings, func(m wire.Message) bool { return standing[key(m)] })
}

func parseChange(ctx context.Context, req *wire.WhatIfRequest) (whatif.Change, error) {
	address, err := parseOptionalAddress(ctx, req.Address)
	switch {
	case err != nil:
		return whatif.Change{}, err
	case address.Kind() == "host" && scopeOf(ctx).Confined:
		return whatif.Change{}, &wire.Error{
			Code: wire.CodeForbidden, Message: "trying another mode of a host needs a credential for the whole fleet",
		}
	case address != "" && !scopeOf(ctx).Widest().Owns(address):
		return whatif.Change{}, scope.NotFound(address)
	case req.State != "":
		if address.Kind() == "instance" && req.Mode == "" && req.Count == nil {
			return whatif.Change{Address: address, State: spec.Power(req.State)}, nil
		}
	case address.Kind() == "host" && req.Mode != "" && req.Count == nil:
		return whatif.Change{Address: address, Mode: spec.Mode(req.Mode)}, nil
	case address.Kind() == "instance" && address == address.Block() && req.Count != nil && req.Mode == "":
		return whatif.Change{Address: address, Count: *req.Count}, nil
	}
	return whatif.Change{}, &wire.Error{
		Code:    wire.CodeInvalid,
		Message: "give either a host with a mode, or a whole instance block with a count, or an instance with a state",
		Detail:  []string{`{"address": "host.kvm1", "mode": "drain"} or {"address": "instance.web", "count": 5}`},
	}
}

// tryWithinBudget tries a change and reserves the memory for the instances that it asks for. Trials run one at a time,
// because each evaluation of a folder may use all the memory of its limits.
func (h *Handler) tryWithinBudget(ctx context.Context, change whatif.Change) (FolderTrial, error) {
	c := callOf(ctx)
	leave, err := h.trials.Enter(ctx, c.caller.Account())
	if err != nil {
		return FolderTrial{}, err
	}
	defer leave()
	expected := budget.CostOfInstances(convert.SpecInForce(h.Planner.State()), change.Address, change.Count)
	if err := c.reserved.Grow(expected); err != nil {
		return FolderTrial{}, err
	}
	trial, err := h.tryChange(ctx, change)
	if err != nil {
		return trial, err
	}
	// The folder's instances may be larger than those in force, or the block may have had none.
	actual := budget.CostOfInstances(trial.Outcome.Spec, change.Address, change.Count)
	return trial, c.reserved.Grow(max(0, actual-expected))
}

// tryChange makes a change in the files of the watched folder if possible, and otherwise in the applied spec.
func (h *Handler) tryChange(ctx context.Context, change whatif.Change) (trial FolderTrial, err error) {
	if h.TryInFolder != nil && !scopeOf(ctx).Confined {
		if trial, err = h.TryInFolder(ctx, change); err != nil || trial.Outcome != nil {
			return trial, err
		}
	}
	trial.Outcome, err = whatif.Estimate(h.Planner.State().Part(change.Address.Tenant()), change)
	switch {
	case errors.Is(err, whatif.ErrNotFound):
		return trial, &wire.Error{
			Code: wire.CodeNotFound, Message: err.Error(), Detail: []string{"`novaplan status -json` lists the addresses."},
		}
	case err != nil:
		return trial, &wire.Error{Code: wire.CodeInvalid, Message: err.Error()}
	case trial.Obstacle != "":
		trial.Outcome.Notef("The files in the server's spec_dir couldn't be used: %s.", trial.Obstacle)
	}
	return trial, nil
}

// UnappliedBlocks returns the blocks of the applied spec that applying s would change. Its secrets must be sealed.
func UnappliedBlocks(st state.State, s *spec.Spec) []wire.BlockDiff {
	next := planner.Propose(st, s, plan.Options{}).Part(s.TenantName())
	return convert.Difference(st.Part(s.TenantName()).WithoutReviewData(), next.WithoutReviewData())
}

// noteOtherChanges warns if the edited folder differs from the applied spec in more than the subject of the change.
func noteOtherChanges(o *whatif.Outcome, st state.State, subject spec.Address, planned wire.Options) {
	others := slices.DeleteFunc(UnappliedBlocks(st, o.Spec), func(d wire.BlockDiff) bool {
		a := spec.Address(d.Address)
		return a == subject || a.Block() == subject && d.Change != "changed"
	})
	if len(others) == 0 {
		return
	}
	named := phrase.AndMore(others[0].Address, len(others)-1)
	if len(planned.Target) > 0 {
		o.Notef("The edited folder also has changes of %s, which this plan leaves out. To apply only this plan, run %s.",
			named, advise.Command("apply -target %s", subject))
		return
	}
	o.Notef("The plan also covers changes of %s, which follow from the edit or are in the folder but not applied.",
		named)
}
