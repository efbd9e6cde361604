package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/drift"
)

func (h *Handler) pendingRoutes() {
	register(h, viewers().orStale(), huma.Operation{
		OperationID: "plans", Method: http.MethodGet, Path: "/v1/plans", Tags: []string{"plan"},
		Summary: "Plans that wait for approval; plan and apply take their id in from.pending",
	}, h.pendingPlans)
	register(h, operators(), huma.Operation{
		OperationID: "submit-plan", Method: http.MethodPost, Path: "/v1/plans", Tags: []string{"plan"},
		Summary:      "Leave a plan that was seen for somebody to approve, in place of what waits for the same stack",
		MaxBodyBytes: maxSpecBody, SkipValidateBody: true,
	}, h.submitPlan)
	register(h, operators(), huma.Operation{
		OperationID: "drop-plan", Method: http.MethodDelete, Path: "/v1/plans/{id}", Tags: []string{"plan"},
		Summary: "Forget a plan that waits", DefaultStatus: http.StatusOK,
	}, h.dropPlan)
	register(h, viewers().orStale(), huma.Operation{
		OperationID: "settings", Method: http.MethodGet, Path: "/v1/settings", Tags: []string{"members"},
		Summary: "How the controllers behave",
	}, func(ctx context.Context, req *Reading) (*out[wire.Settings], error) {
		st, err := h.await(ctx, req)
		return &out[wire.Settings]{Body: fromSettings(st.Settings)}, err
	})
	register(h, admins(), huma.Operation{
		OperationID: "set-settings", Method: http.MethodPut, Path: "/v1/settings", Tags: []string{"members"},
		Summary: "Set the settings", Description: "What a request names that lacks auto_apply or a cap is changed, " +
			"and the rest stays. Any other one is about all settings.",
	}, h.setSettings)
}

func (h *Handler) pendingPlans(ctx context.Context, req *Reading) (*out[wire.PendingPlans], error) {
	st, err := h.await(ctx, req)
	if err != nil {
		return nil, err
	}
	found := wire.PendingPlans{Plans: []wire.PendingPlan{}}
	for _, p := range st.Plans.All() {
		found.Plans = append(found.Plans, fromPending(p))
	}
	return answer(found)
}

func fromPending(p *state.PendingPlan) wire.PendingPlan {
	return wire.PendingPlan{
		ID: p.ID, Stack: p.Manifest.Stack, Base: p.Base, Digest: p.Digest, Summary: p.Summary, Why: p.Why,
		From: p.From, Commit: p.Manifest.Commit, Message: p.Manifest.Message, By: p.By, At: p.At,
	}
}

// pendingPlan returns a plan that waits.
func pendingPlan(st state.State, id string) (*state.PendingPlan, error) {
	if p, ok := st.Plans.Get(id); ok {
		return p, nil
	}
	e := &wire.Error{Code: CodeNotFound, Message: fmt.Sprintf("no plan %s waits for approval", id)}
	for other := range st.Plans.All() {
		e.Detail = append(e.Detail, "There is "+other+".")
	}
	if len(e.Detail) == 0 {
		e.Detail = []string{"None does: it was approved, dropped, or a newer one took its place."}
	}
	return nil, e
}

// submitPlan keeps a plan in the record. The same one again gets the same id.
func (h *Handler) submitPlan(ctx context.Context, req *in[wire.SubmitRequest]) (*out[wire.Submitted], error) {
	if h.Executor == nil {
		return nil, h.readOnly()
	}
	if err := h.served(ctx); err != nil {
		return nil, err
	}
	if req.Body.Spec == nil {
		return nil, &wire.Error{Code: CodeInvalid, Message: "a plan that is to wait brings its spec"}
	}
	desired, err := decode(req.Body.Spec)
	if err == nil {
		err = h.opened(desired)
	}
	if err != nil {
		return nil, err
	}
	c, r := callOf(ctx), &req.Body
	id, err := h.Executor.Submit(ctx, planner.Submitted{
		Approval: planner.Approval{
			Spec: desired, Base: r.Base, Digest: r.Digest, By: c.by(r.By), Message: r.Message, Commit: r.Commit,
			Request: c.request,
		},
		Summary: r.Summary, Why: r.Why, Folder: r.Folder,
	})
	return &out[wire.Submitted]{Body: wire.Submitted{ID: id}}, err
}

type idInput struct {
	ID string `path:"id"`
}

type dropInput struct {
	ID     string `path:"id"`
	Reason string `query:"reason" maxLength:"200" doc:"for the history"`
}

func (h *Handler) dropPlan(ctx context.Context, req *dropInput) (*out[struct{}], error) {
	if err := h.served(ctx); err != nil {
		return nil, err
	}
	c := callOf(ctx)
	return &out[struct{}]{}, h.propose(ctx, state.Command{DropPlan: &state.DropPlan{
		ID: req.ID, Reason: req.Reason, By: c.caller.String(), Request: c.request, From: c.caller.From,
	}})
}

func fromSettings(s state.Settings) wire.Settings {
	out := wire.Settings{AutoApply: string(s.Auto())}
	out.CapCount, out.CapPercent = s.Cap()
	if s.TokenLifetime > 0 {
		out.TokenSeconds = new(int64(s.TokenLifetime / time.Second))
	}
	for kind, policy := range s.Drift {
		if out.Drift == nil {
			out.Drift = map[string]string{}
		}
		out.Drift[kind] = string(policy)
	}
	return out
}

func toSettings(s wire.Settings) state.Settings {
	out := state.Settings{AutoApply: state.AutoApply(s.AutoApply), CapCount: s.CapCount, CapPercent: s.CapPercent}
	if s.TokenSeconds != nil {
		out.TokenLifetime = time.Duration(*s.TokenSeconds) * time.Second
	}
	for kind, policy := range s.Drift {
		if out.Drift == nil {
			out.Drift = map[string]state.DriftPolicy{}
		}
		out.Drift[kind] = state.DriftPolicy(policy)
	}
	return out
}

func (h *Handler) setSettings(ctx context.Context, req *in[wire.SetSettings]) (*out[wire.Settings], error) {
	if err := h.served(ctx); err != nil {
		return nil, err
	}
	for {
		now := fromSettings(h.Record.State().Settings)
		next, was := req.Body.Settings, req.Body.Was
		if was == nil && (keepUnnamed(&next, now) || next.TokenSeconds == nil) {
			was = &now
		}
		if next.TokenSeconds == nil { // a client that doesn't know this setting must not take it away
			next.TokenSeconds, was.TokenSeconds = now.TokenSeconds, now.TokenSeconds
		}
		err := h.replaceSettings(ctx, next, was, now)
		if req.Body.Was == nil && isStale(err) && ctx.Err() == nil {
			continue // somebody else was faster
		}
		return &out[wire.Settings]{Body: fromSettings(toSettings(next))}, err
	}
}

func isStale(err error) bool {
	var e *wire.Error
	return errors.As(err, &e) && e.Code == CodeStale
}

// replaceSettings proposes next in place of was; nil: of whatever there is.
func (h *Handler) replaceSettings(
	ctx context.Context, next wire.Settings, was *wire.Settings, now wire.Settings,
) error {
	settings := toSettings(next)
	if err := drift.Check(settings.Drift); err != nil {
		return &wire.Error{Code: CodeInvalid, Message: err.Error()}
	}
	if h.Identity.Command == "watch" &&
		(next.AutoApply != now.AutoApply || next.CapCount != now.CapCount || next.CapPercent != now.CapPercent) {
		return &wire.Error{
			Code:    CodeInvalid,
			Message: "novaplan watch goes by its own flags for what it applies unasked, and how much",
			Detail: []string{
				"Start it again with -auto-apply, -max-changes or -max-percent. Of the settings, drift counts for it.",
			},
		}
	}
	c := callOf(ctx)
	level := settings.Level()
	set := &state.SetSettings{Settings: settings, By: c.caller.String(), Request: c.request, From: c.caller.From}
	if was != nil {
		before := toSettings(*was)
		set.Was, level = &before, max(level, before.Level())
	}
	if err := h.atLevel(ctx, level); err != nil {
		return err
	}
	err := h.propose(ctx, state.Command{SetSettings: set})
	var refused *state.Refusal
	if errors.As(err, &refused) && refused.Code == state.Stale {
		err = &wire.Error{
			Code: CodeStale, Message: refused.Message,
			Detail: []string{"Nothing was set. Look at them, and set what is still wanted."},
		}
	}
	return err
}

// keepUnnamed fills in what a request doesn't name, and reports whether it did: who sets a cap doesn't mean to have
// more applied unasked. The two parts of a cap belong together. A request that names these and auto_apply is about all
// of them.
func keepUnnamed(next *wire.Settings, now wire.Settings) bool {
	capped := next.CapCount != 0 || next.CapPercent != 0
	if capped && next.AutoApply != "" {
		return false
	}
	if next.AutoApply == "" {
		next.AutoApply = now.AutoApply
	}
	if !capped {
		next.CapCount, next.CapPercent = now.CapCount, now.CapPercent
	}
	if next.Drift == nil {
		next.Drift = now.Drift
	}
	return true
}
