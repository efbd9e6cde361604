package api

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/spec"
)

func (h *Handler) planRoutes() {
	register(h, viewers(), huma.Operation{
		OperationID: "plan", Method: http.MethodPost, Path: "/v1/plan", Tags: []string{"plan"},
		Summary:      "What would be done, and why; nothing is written",
		MaxBodyBytes: maxSpecBody, SkipValidateBody: true,
	}, h.plan)
	register(h, viewers(), huma.Operation{
		OperationID: "explain", Method: http.MethodPost, Path: "/v1/explain", Tags: []string{"plan"},
		Summary:      "Why an instance is where it is, or where it would go",
		MaxBodyBytes: maxSpecBody, SkipValidateBody: true,
	}, h.explain)
	register(h, viewers(), huma.Operation{
		OperationID: "seal", Method: http.MethodPost, Path: "/v1/seal", Tags: []string{"plan"},
		Summary:      "Seal secrets of a spec with the cluster's key, which never leaves the cluster",
		MaxBodyBytes: maxSpecBody, SkipValidateBody: true, // each instance may have user data of its own
	}, h.seal)
}

func (h *Handler) plan(ctx context.Context, req *in[wire.PlanRequest]) (*out[*wire.Plan], error) {
	desired, err := h.wanted(req.Body.Spec, req.Body.From)
	if err != nil {
		return nil, err
	}
	plan, err := h.PlanSpec(ctx, desired, req.Body.Options)
	if err != nil {
		return nil, err
	}
	return answer(plan)
}

// PlanSpec is POST /v1/plan for a caller in the same process, who is spared encoding the spec and the plan.
// The secrets of desired are sealed; nil is the spec in force.
func (h *Handler) PlanSpec(ctx context.Context, desired *spec.Spec, options wire.Options) (*wire.Plan, error) {
	opts, err := Options(options)
	if err == nil && len(opts.Asks) == 0 { // what is asked for may be in the trash only: the plan says what there isn't
		err = checkChosen(opts, desired, inForce(h.Planner.State()))
	}
	if err == nil && h.Shared && !opts.Destroy { // who only looks, without the key, seals with one of the moment
		err = h.opened(desired)
	}
	if err != nil {
		return nil, err
	}
	plan, seen, err := h.Planner.Plan(ctx, desired, opts)
	if err != nil {
		return nil, err
	}
	return h.wirePlan(plan, seen, desired, opts), nil
}

// wanted returns the spec that a request is about: the one it brings, a kept revision, one that waits for approval, or
// nil, which is the one in force.
func (h *Handler) wanted(brought *wire.Spec, from wire.From) (*spec.Spec, error) {
	st := h.Planner.State()
	switch {
	case brought != nil && from != (wire.From{}), from.Revision != 0 && from.Pending != "":
		return nil, &wire.Error{
			Code:    CodeInvalid,
			Message: "a request is about one spec: one that it brings, a revision, or a pending plan",
		}
	case from.Revision != 0:
		rev, err := h.revision(from.Revision)
		if err != nil {
			return nil, err
		}
		return st.SpecOf(rev)
	case from.Pending != "":
		p, err := pendingPlan(st, from.Pending)
		if err != nil {
			return nil, err
		}
		return st.SpecOf(&p.Manifest)
	}
	return decode(brought)
}

// wirePlan adds what the plan itself doesn't know: who computed it and which hosts were seen.
func (h *Handler) wirePlan(
	plan *planner.Plan, seen *planner.Observed, desired *spec.Spec, opts planner.Options,
) *wire.Plan {
	st := h.Planner.State()
	if desired == nil {
		desired = inForce(st)
	}
	p := FromPlan(plan)
	p.Version, p.Mode, p.ReadOnly, p.Destroy = h.Identity.Version, h.Identity.Mode, h.ReadOnly, opts.Destroy
	p.Hosts = planHosts(desired, seen, st)
	return p
}

// Options checks the addresses in o.
func Options(o wire.Options) (planner.Options, error) {
	opts := planner.Options{AllowPartial: o.AllowPartial, Destroy: o.Destroy, EditsOnly: o.EditsOnly}
	var err error
	if opts.Target, err = addresses(o.Target); err != nil {
		return opts, err
	}
	if opts.Exclude, err = addresses(o.Exclude); err != nil {
		return opts, err
	}
	for _, ask := range o.Asks {
		if !slices.Contains(planner.AskActions, planner.AskAction(ask.Action)) {
			return opts, &wire.Error{
				Code: CodeInvalid, Message: fmt.Sprintf("%q can't be asked of an instance: the actions are %q",
					ask.Action, planner.AskActions),
			}
		}
		a, err := addresses([]string{ask.Instance})
		if err != nil {
			return opts, err
		}
		if err := suits(ask); err != nil {
			return opts, err
		}
		opts.Asks = append(opts.Asks, planner.Ask{Action: planner.AskAction(ask.Action), Instance: a[0],
			Name: ask.Name, Hard: ask.Hard, Cold: ask.Cold, Host: spec.Address(ask.Host)})
	}
	return opts, nil
}

// suits refuses what would have no effect on that action: whoever wrote it meant another one, or something else by it.
func suits(ask wire.Ask) error {
	for _, field := range []struct {
		name  string
		given bool
		of    []planner.AskAction
	}{
		{"hard", ask.Hard, []planner.AskAction{planner.AskReboot}},
		{"cold", ask.Cold, []planner.AskAction{planner.AskMigrate}},
		{"host", ask.Host != "", []planner.AskAction{planner.AskMigrate}},
		{"name", ask.Name != "", []planner.AskAction{planner.AskSnapshot, planner.AskRevert}},
	} {
		if field.given && !slices.Contains(field.of, planner.AskAction(ask.Action)) {
			return &wire.Error{
				Code: CodeInvalid, Message: fmt.Sprintf("%s of %s: `%s` is of %q only",
					ask.Action, ask.Instance, field.name, field.of),
			}
		}
	}
	return nil
}

func addresses(written []string) ([]spec.Address, error) {
	var out []spec.Address
	for _, s := range written {
		a, err := spec.ParseAddress(s)
		if err != nil {
			return nil, &wire.Error{Code: CodeInvalid, Message: err.Error()}
		}
		out = append(out, a)
	}
	return out, nil
}

func inForce(st state.State) *spec.Spec {
	if st.Desired == nil || st.Desired.Spec == nil {
		return &spec.Spec{}
	}
	return st.Desired.Spec
}

// seal is for who has a spec and no key. Texts go one way: nothing here opens what is sealed.
func (h *Handler) seal(_ context.Context, req *in[wire.SealRequest]) (*out[wire.Sealed], error) {
	if h.Sealer == nil {
		return nil, h.readOnly()
	}
	sealed := wire.Sealed{Secrets: make([]wire.SealedText, 0, len(req.Body.Texts))}
	for _, text := range req.Body.Texts {
		s, err := h.Sealer.Seal(text)
		if err != nil {
			return nil, err
		}
		sealed.Secrets = append(sealed.Secrets, wire.SealedText{HMAC: s.HMAC, Sealed: s.Sealed})
	}
	return answer(sealed)
}
