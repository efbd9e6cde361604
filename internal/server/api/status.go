package api

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/attention"
	"github.com/novaplan/novaplan/internal/server/api/convert"
	"github.com/novaplan/novaplan/internal/server/api/inventory"
	"github.com/novaplan/novaplan/internal/server/api/problem"
	"github.com/novaplan/novaplan/internal/server/api/scope"
	"github.com/novaplan/novaplan/internal/server/api/status"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/drift"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/spec"
)

type statusInput struct {
	AboutParams
	BackupParams
	Body wire.StatusRequest
}

type getStatusInput struct {
	ReadParams
	AboutParams
	BackupParams
}

func (h *Handler) registerStatusRoutes() {
	register(h, viewers().forStacks(), huma.Operation{
		OperationID: "status", Method: http.MethodPost, Path: "/v1/status", Tags: []string{"look"},
		Summary:      "The fleet's status compared with a spec; hosts are observed",
		MaxBodyBytes: maxSpecBody, SkipValidateBody: true,
	}, func(ctx context.Context, req *statusInput) (*out[*wire.Status], error) {
		backups, err := req.filter()
		if err != nil {
			return nil, err
		}
		desired, err := h.decodeRequestSpec(ctx, req.Body.Spec)
		if err != nil {
			return nil, err
		}
		s, err := h.observeStatus(ctx, desired, backups, req.words()...)
		return &out[*wire.Status]{Body: s}, err
	})
	register(h, viewers().orStale().forStacks(), huma.Operation{
		OperationID: "get-status", Method: http.MethodGet, Path: "/v1/status", Tags: []string{"look"},
		Summary: "The fleet's status compared with the applied spec",
	}, h.getStatus)
}

// FleetStatus is GET /v1/status for an in-process caller, without the cost of encoding all instances, and without
// backups and snapshots. It uses the last observation if that began after since, and then asks only the guests whose
// addresses the record lacks.
func (h *Handler) FleetStatus(ctx context.Context, since time.Time) (*wire.Status, error) {
	if seen, st := h.LastObservation(), h.Planner.State(); seen != nil && seen.At.After(since) {
		from := observation{seen: seen, reported: h.queryGuestAddresses(ctx, hasAssignedAddresses)()}
		return h.buildStatus(scopeOf(ctx), st, convert.WholeWith(st, nil), from, nil), nil
	}
	from, err := h.observeFleet(ctx, nil)
	if err != nil {
		return nil, problem.AsError(err)
	}
	return h.describeFleet(ctx, from, nil, nil), nil
}

func hasAssignedAddresses(in *state.Instance) bool {
	return in.Found == nil && !slices.ContainsFunc(in.NICs, func(n state.NIC) bool { return n.IP == "" && n.IPv6 == "" })
}

// observeFleet observes the hosts. A stale request is served from the record alone. For about, see wire.AboutHeader.
func (h *Handler) observeFleet(ctx context.Context, desired *spec.Spec, about ...string) (observation, error) {
	from := observation{seen: &observed.Fleet{}}
	var f *focus
	if st := h.Planner.State(); len(about) > 0 {
		f = h.findFocus(scopeOf(ctx), st.HostsAs(desired), convert.WholeWith(st, desired), about)
	}
	var err error
	look := func() (observation, error) { return h.look(ctx, desired, f) }
	switch {
	case callOf(ctx).stale:
	case desired == nil && f == nil:
		from, err = h.looks.Do(ctx, look)
	default:
		from, err = look()
	}
	if err != nil {
		return observation{}, err
	}
	from.st, from.focus = h.Planner.State().HostsAs(desired), f
	return from, nil
}

// describeFleet builds the status of an observation, without what needs attention. For backups, see status.Options.
func (h *Handler) describeFleet(
	ctx context.Context, from observation, desired *spec.Spec, backups *wire.BackupFilter,
) *wire.Status {
	return h.buildStatus(scopeOf(ctx), from.st, convert.WholeWith(from.st, desired), from, backups)
}

// observation is the record and its hosts at one time.
type observation struct {
	st       state.State
	seen     *observed.Fleet
	reported map[string][]planner.GuestAddress
	focus    *focus
}

// excerpt returns no more of an observation than its focus needs.
func (o observation) excerpt() observation {
	o.st, o.seen, _ = planner.Excerpt(o.st, o.seen, o.focus.subjects())
	return o
}

// look observes the hosts that a focus needs, and asks its guests for their addresses.
func (h *Handler) look(ctx context.Context, desired *spec.Spec, f *focus) (from observation, err error) {
	var skip func(*state.Instance) bool
	if f != nil {
		skip = func(in *state.Instance) bool { return !f.has[in.Address] }
	}
	guests := h.queryGuestAddresses(ctx, skip)
	from.seen, err = h.glance(ctx, desired, f.subjects())
	from.reported = guests()
	return from, cmp.Or(err, ctx.Err()) // Other callers must not share addresses that were cut short.
}

// observeStatus observes the hosts and builds the status with what needs attention, which takes a plan.
func (h *Handler) observeStatus(
	ctx context.Context, desired *spec.Spec, backups *wire.BackupFilter, about ...string,
) (*wire.Status, error) {
	from, err := h.observeFleet(ctx, desired, about...)
	if err != nil {
		return nil, err
	}
	in, part := h.AttentionInput(from.st, from.seen), from
	if desired == nil && in.HasPlan && !slices.ContainsFunc(in.Gaps, from.focus.hasGap) {
		part = from.excerpt()
	}
	if part.seen != from.seen {
		// An excerpt can show that guests are well. What is wrong with one, or with the fleet, may depend on all.
		ofFleet := slices.DeleteFunc(slices.Clone(in.Gaps), func(g drift.Gap) bool { return g.Address != "" })
		in.State, in.Seen = part.st, part.seen
		if h.refreshGaps(ctx, &in, part.focus.neighbours(part.st)) == nil &&
			!slices.ContainsFunc(in.Gaps, part.focus.hasGap) {
			in.Gaps = ofFleet
			return h.describeWithAttention(ctx, part, in, nil, backups), nil
		}
		in.State, in.Seen = from.st, from.seen
	}
	if err := h.refreshGaps(ctx, &in, from.focus.neighbours(from.st)); err != nil {
		return nil, err
	}
	return h.describeWithAttention(ctx, from, in, desired, backups), nil
}

// describeWithAttention is describeFleet with what needs attention.
func (h *Handler) describeWithAttention(
	ctx context.Context, from observation, in attention.Input, desired *spec.Spec, backups *wire.BackupFilter,
) *wire.Status {
	s, st := h.describeFleet(ctx, from, desired, backups), from.st
	in.IsFresh, in.Only = true, from.focus.only()
	if st.Desired == nil && st.Instances.Len() > 0 { // After a takeover, only the caller has a spec.
		in.State.Desired = state.NewDesired(convert.WholeWith(st, desired))
	}
	s.Attention = scopeOf(ctx).Attention(st, attention.Find(in))
	if from.focus != nil {
		inventory.KeepRelated(s)
	}
	return s
}

// buildStatus joins the record, a spec and an observation, and adds the status of this controller.
func (h *Handler) buildStatus(
	sc scope.Scope, st state.State, desired *spec.Spec, from observation, backups *wire.BackupFilter,
) *wire.Status {
	keeping, reported := h.driftStatus(), from.reported
	s := status.Build(st, desired, from.seen, status.Options{
		Continuous: h.Shared || keeping != nil, Narrow: sc.Narrow, Backups: backups, Owns: sc.Owns,
		Rounds: h.replicaRounds(), Only: from.focus.only(),
	})
	if from.focus != nil {
		s.Omitted = from.focus.omitted
	}
	status.AddGuestAddresses(s, reported)
	if reported != nil && st.Mode == state.Real { // Simulated guests don't boot.
		status.ExplainAddresses(s, desired)
	}
	if h.Executor != nil {
		h.applies.AddActivity(s, sc.Narrow(st), h.Identity)
		h.addTransfers(s.Pending)
	}
	s.Keeping, s.AutoFencing = keeping, h.Shared && st.Whole().Fencing.Enabled
	if h.Folder != nil {
		s.Folder = h.Folder()
	}
	if h.OverriddenSettings != nil {
		s.Unheeded = h.OverriddenSettings()
	}
	sc.Status(st, s)
	return s
}

// getStatus is about the whole fleet, so any change of the record ends its wait.
func (h *Handler) getStatus(ctx context.Context, req *getStatusInput) (*out[*wire.Status], error) {
	backups, err := req.filter()
	if err != nil {
		return nil, err
	}
	if _, err := h.awaitRecord(ctx, &req.ReadParams); err != nil {
		return nil, err
	}
	if err := h.reservePlan(ctx, nil); err != nil {
		return nil, err
	}
	s, err := h.observeStatus(ctx, nil, backups, req.words()...)
	return &out[*wire.Status]{Body: s}, err
}

// observeWithinBudget is observeFleet for the applied spec and without backups, in a request that has reserved no
// memory for it yet.
func (h *Handler) observeWithinBudget(ctx context.Context, about ...string) (*wire.Status, error) {
	if err := h.reservePlan(ctx, nil); err != nil {
		return nil, err
	}
	from, err := h.observeFleet(ctx, nil, about...)
	if err != nil {
		return nil, err
	}
	return h.describeFleet(ctx, from.excerpt(), nil, nil), nil
}

// queryGuestAddresses queries the guests in the background. The returned function waits for the result and may be
// called repeatedly.
func (h *Handler) queryGuestAddresses(
	ctx context.Context, skip func(*state.Instance) bool,
) (answers func() map[string][]planner.GuestAddress) {
	guests, ok := h.Planner.(Guests)
	if !ok {
		return func() map[string][]planner.GuestAddress { return nil }
	}
	reported := make(chan map[string][]planner.GuestAddress, 1)
	go func() { reported <- guests.GuestAddresses(ctx, skip) }()
	return sync.OnceValue(func() map[string][]planner.GuestAddress { return <-reported })
}

// driftStatus returns the findings of the drift controller, or nil if none runs here.
func (h *Handler) driftStatus() *wire.DriftStatus {
	if h.DriftStatus == nil {
		return nil
	}
	s, ok := h.DriftStatus()
	if !ok {
		return nil
	}
	out := &wire.DriftStatus{At: s.At, CutOff: s.CutOff, Waits: s.Waits, Drift: []wire.Drift{}}
	for i := range s.Reports {
		out.Drift = append(out.Drift, convert.FromDriftReport(&s.Reports[i]))
	}
	return out
}

// Census lists hosts and instances for metrics, from an earlier observation.
type Census = status.Census

// NewCensus joins the record with an observation of its hosts.
func NewCensus(st state.State, observed *observed.Fleet) Census {
	return status.NewCensus(st, observed)
}
