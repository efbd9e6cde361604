package convert

import (
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// FromOperation converts an operation, and removes logins from the URLs in its error.
func FromOperation(o *state.Operation) wire.Operation {
	o = o.WithGuest()
	w := wire.Operation{
		ID: o.ID, Action: string(o.Action), Instance: string(o.Instance), From: string(o.From), To: string(o.To),
		Kind: string(o.Kind), Image: string(o.Image), After: o.After, Phase: string(o.Phase),
		Name:   o.Name(),
		Error:  spec.WithoutLogins(o.Error),
		Forced: slices.Contains(o.Steps, state.StepForced), ByHand: o.WasCancelledByHand(),

		Unverified: slices.Contains(o.Steps, state.StepUnverified),
	}
	if o.Volume != nil {
		w.Volume = string(o.Volume.Address)
	}
	if o.Move != nil {
		w.Snapshot = string(o.Subject())
	}
	return w
}

// FromOperationDetail converts an operation with its origin, steps and times.
func FromOperationDetail(o *state.Operation) wire.OperationDetail {
	return wire.OperationDetail{
		Operation: FromOperation(o), Reason: wire.Reason(o.Reason), Request: o.Request, Revision: o.Revision,
		Steps: o.Steps, Attempt: o.Attempt, Approved: o.Approved, Started: o.Started, Ended: o.Ended,
		Upkeep: o.IsUpkeep(),
	}
}

// FromEvent converts an event of the history.
func FromEvent(e *state.Event) wire.HistoryEvent {
	lead := map[string]string{state.EventWant: "a client asks: ", state.EventFault: "failed: "}[e.Kind]
	return wire.HistoryEvent{
		Seq: e.Seq, At: e.At, Index: e.Index, Kind: e.Kind, Address: string(e.Address),
		Message: lead + spec.WithoutLogins(e.Message), // older versions recorded logins in URLs
		By:      e.By, Request: e.Request, From: e.From, Stack: e.Owner(), Routine: string(e.Routine),
	}
}

// OwnerOf returns wire.OwnerAPI for a revision that gave its stack to the API, and otherwise "". r may be nil.
func OwnerOf(r *state.Revision) string {
	if r != nil && r.API {
		return wire.OwnerAPI
	}
	return ""
}

// FromPendingPlan converts a plan that waits for approval.
func FromPendingPlan(p *state.PendingPlan) wire.PendingPlan {
	return wire.PendingPlan{
		ID: p.ID, Stack: p.Manifest.Stack, Base: p.Base, Digest: p.Digest, Summary: p.Summary, Why: p.Why,
		From: p.From, Commit: p.Manifest.Commit, Message: p.Manifest.Message, By: p.By, At: p.At,
	}
}

// FromSettings converts the settings, with the defaults of auto_apply and the cap filled in.
func FromSettings(s state.Settings) wire.Settings {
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

// ToSettings converts settings to the record's form, without validating them.
func ToSettings(s wire.Settings) state.Settings {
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
