package api

import (
	"context"
	"errors"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/convert"
	"github.com/novaplan/novaplan/planner/drift"
)

func (h *Handler) registerSettingsRoutes() {
	register(h, viewers().orStale(), huma.Operation{
		OperationID: "settings", Method: http.MethodGet, Path: "/v1/settings", Tags: []string{"members"},
		Summary: "How the controllers behave",
	}, blocking(h, func(_ context.Context, st state.State, _ *ReadParams) (wire.Settings, error) {
		return convert.FromSettings(st.Settings), nil
	}))
	register(h, admins(), huma.Operation{
		OperationID: "set-settings", Method: http.MethodPut, Path: "/v1/settings", Tags: []string{"members"},
		Summary: "Set the settings", Description: "A request that lacks auto_apply or a limit changes only the " +
			"settings that it names. Any other request replaces all settings.",
	}, h.setSettings)
}

func (h *Handler) setSettings(ctx context.Context, req *in[wire.SetSettings]) (*out[wire.Settings], error) {
	if h.Record == nil {
		return nil, h.readOnlyError()
	}
	for {
		now := convert.FromSettings(h.Record.State().Settings)
		next, was := req.Body.Settings, req.Body.Was
		if was == nil && (fillOmittedSettings(&next, now) || next.TokenSeconds == nil) {
			was = &now
		}
		if next.TokenSeconds == nil { // A request that leaves it out doesn't reset it.
			next.TokenSeconds, was.TokenSeconds = now.TokenSeconds, now.TokenSeconds
		}
		err := h.replaceSettings(ctx, next, was, now)
		if req.Body.Was == nil && isStale(err) && ctx.Err() == nil {
			continue // the settings changed concurrently
		}
		return &out[wire.Settings]{Body: convert.FromSettings(convert.ToSettings(next))}, err
	}
}

func isStale(err error) bool {
	var e *wire.Error
	return errors.As(err, &e) && e.Code == wire.CodeStale
}

// replaceSettings proposes next on the condition that was is still in force. A nil was replaces the settings
// unconditionally.
func (h *Handler) replaceSettings(
	ctx context.Context, next wire.Settings, was *wire.Settings, now wire.Settings,
) error {
	settings := convert.ToSettings(next)
	if err := drift.Check(settings.Drift); err != nil {
		return &wire.Error{Code: wire.CodeInvalid, Message: err.Error()}
	}
	if h.Identity.Command == "watch" &&
		(next.AutoApply != now.AutoApply || next.CapCount != now.CapCount || next.CapPercent != now.CapPercent) {
		return &wire.Error{
			Code:    wire.CodeInvalid,
			Message: "novaplan watch goes by its own flags for what it applies unasked, and how much",
			Detail: []string{
				"Start it again with -auto-apply, -max-changes or -max-percent. Of the settings, drift counts for it.",
			},
		}
	}
	c := callOf(ctx)
	set := &state.SetSettings{Settings: settings, By: c.caller.String(), Request: c.requestID, From: c.caller.From}
	if was != nil {
		set.Was = new(convert.ToSettings(*was))
	}
	err := h.propose(ctx, state.Command{SetSettings: set})
	var refused *state.Refusal
	if errors.As(err, &refused) && refused.Code == state.Stale {
		err = &wire.Error{
			Code: wire.CodeStale, Message: refused.Message,
			Detail: []string{"Nothing was set. Look at them, and set what is still wanted."},
		}
	}
	return err
}

// fillOmittedSettings copies the settings that a request omits from now, so that setting a cap doesn't widen
// auto_apply. The two parts of a cap count as one setting. A request with both a cap and auto_apply is complete; only
// then is the result false.
func fillOmittedSettings(next *wire.Settings, now wire.Settings) bool {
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
