package api

import (
	"context"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/attention"
	"github.com/novaplan/novaplan/planner/drift"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/spec"
)

// AttentionInput returns what this controller knows of things that need attention. It contacts no host.
func (h *Handler) AttentionInput(st state.State, seen *observed.Fleet) attention.Input {
	in := attention.Input{State: st, Seen: seen, Now: time.Now(), Stalls: h.findStalls(st)}
	in.IsUnattended, in.Rounds = h.Executor == nil, h.replicaRounds()
	if _, leads := h.Leader(); leads && st.Roll != nil {
		in.RollCommand = h.rollWatch.Get(st)
	}
	if h.DriftStatus != nil {
		if s, ok := h.DriftStatus(); ok {
			in.Drift, in.Gaps, in.HasPlan = &s, s.Gaps, s.HasPlan
		}
	}
	if h.Folder != nil {
		in.Folder = h.Folder()
	}
	if h.FolderDiffers != nil && in.Folder != nil && !in.Folder.Good.IsZero() {
		in.MatchesFolder = func() bool { return !h.FolderDiffers(st) }
	}
	if h.Tasks != nil {
		in.Tasks = h.Tasks.KnownTasks()
	}
	if h.Servers != nil {
		in.Members, in.Outlook = h.Servers()
	}
	return in
}

// GapFinder is an optional interface of a Planner. FindGaps plans the applied spec against an observation.
type GapFinder interface {
	FindGaps(ctx context.Context, st state.State, seen *observed.Fleet, about ...spec.Address) ([]drift.Gap, error)
}

// refreshGaps replaces the drift controller's gaps, if one runs, by those that follow from a new observation.
func (h *Handler) refreshGaps(ctx context.Context, in *attention.Input, about []spec.Address) (err error) {
	if finder, ok := h.Planner.(GapFinder); ok && !callOf(ctx).stale {
		in.Gaps, err = finder.FindGaps(ctx, in.State, in.Seen, about...)
		in.HasPlan = true
	}
	return err
}

// Glancer is an optional interface of a Planner. Glance is Observe without the wait for a host that has just fallen
// silent, nor for others than those that the named guests and hosts need.
type Glancer interface {
	Glance(ctx context.Context, desired *spec.Spec, about ...spec.Address) (*observed.Fleet, error)
}

// glance observes the hosts for a status, which is about some guests and hosts, or all if it names none.
func (h *Handler) glance(ctx context.Context, desired *spec.Spec, about []spec.Address) (*observed.Fleet, error) {
	if g, ok := h.Planner.(Glancer); ok {
		return g.Glance(ctx, desired, about...)
	}
	return h.Planner.Observe(ctx, desired)
}
