package api

import (
	"cmp"
	"context"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/attention"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/internal/server/api/budget"
	"github.com/novaplan/novaplan/internal/server/api/convert"
	"github.com/novaplan/novaplan/internal/server/api/overview"
	"github.com/novaplan/novaplan/internal/server/api/scope"
	"github.com/novaplan/novaplan/internal/server/api/status"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/spec"
)

// registerOverviewRoutes registers the routes that respond from the last observation, without waiting for any host.
func (h *Handler) registerOverviewRoutes() {
	register(h, viewers().orStale().forStacks(), huma.Operation{
		OperationID: "overview", Method: http.MethodGet, Path: "/v1/overview", Tags: []string{"look"},
		Summary: "The fleet as last observed; with since, wait for changes and get only those",
	}, h.getOverview)
}

type overviewInput struct {
	AboutParams
	Since string `query:"since" maxLength:"64" doc:"the cursor of the previous response"`
	Wait  string `query:"wait" doc:"how long to wait with since, such as 30s; at most 10m"`
	Stale bool   `query:"stale" doc:"whichever member answers, from what it knows"`
}

const (
	overviewPoll = 100 * time.Millisecond // how often a waiting request checks for a new version
	focusPoll    = 500 * time.Millisecond // the same for a request about some guests, which builds its own
	maxFocusRows = 500
)

func (h *Handler) getOverview(ctx context.Context, req *overviewInput) (*out[*wire.Overview], error) {
	wait, err := parseWait(req.Wait)
	if err != nil {
		return nil, err
	}
	c, deadline := callOf(ctx), time.Now().Add(wait)
	for {
		st := h.Planner.State()
		if err := checkCredentials(c.caller, st); err != nil {
			return nil, err
		}
		if _, leads := h.Leader(); !leads && !c.stale { // Only the leader observes the hosts.
			return nil, &wire.Error{Code: wire.CodeUnavailable, Message: "this member doesn't lead any more: ask again"}
		}
		v, pause := (*overview.Version)(nil), overviewPoll
		// A pattern may stand for the whole fleet, which its feed has already.
		if f := h.findFocus(c.scope, st, convert.SpecInForce(st), req.words()); f != nil && len(f.has) <= maxFocusRows {
			v, pause = overview.Alone(h.buildOverviewOf(c.scope, f)), focusPoll
		} else {
			v = h.overview.Of(c.scope, h.buildOverview).Current(st.Index, req.Since)
		}
		if v.Cursor() != req.Since || !time.Now().Before(deadline) {
			if err := c.reserved.GrowForWork(ctx, int64(v.Rows())*budget.CostOfRow); err != nil {
				return nil, err
			}
			h.setFreshnessHeaders(c)
			c.header.Del(IndexHeader) // A version may be older than the record.
			return respond(v.Since(req.Since))
		}
		if err := loop.Sleep(ctx, pause); err != nil {
			return nil, err
		}
	}
}

// buildOverview builds a full overview from the record and the last observation.
func (h *Handler) buildOverview(sc scope.Scope) *wire.Overview { return h.buildOverviewOf(sc, nil) }

// buildOverviewOf is buildOverview for a focus. Only the whole fleet has the list of what needs attention, and the
// addresses that guests report.
func (h *Handler) buildOverviewOf(sc scope.Scope, f *focus) *wire.Overview {
	from := observation{seen: h.lastObserved(), focus: f}
	if f == nil {
		from.reported = h.lastReported("")
	}
	st := h.Planner.State() // The record is read later, so that it has every operation that was observed.
	from.st = st
	from = from.excerpt()
	s := h.buildStatus(sc, from.st, convert.SpecInForce(from.st), from, nil)
	hideObservationLag(s, from.st, time.Now())
	if f == nil {
		s.Attention = sc.Attention(st, attention.Find(h.AttentionInput(st, from.seen)))
	}
	o := overview.FromStatus(s, sc.Narrow(from.st))
	o.Summary.LastEvent = sc.LastEvent(st)
	o.Summary.Unapplied = !sc.Confined && h.FolderDiffers != nil && h.FolderDiffers(st)
	return o
}

// lastObserved returns the last observation of the hosts, which is never nil.
func (h *Handler) lastObserved() *observed.Fleet {
	return cmp.Or(h.LastObservation(), &observed.Fleet{})
}

// lastReported returns the addresses that the guest with a UUID has last reported, or all guests if that is "".
func (h *Handler) lastReported(uuid string) map[string][]planner.GuestAddress {
	guests, ok := h.Planner.(Guests)
	if h.LastObservation() == nil || !ok {
		return nil
	}
	return h.guests.Get(uuid, func() map[string][]planner.GuestAddress {
		isOther := func(in *state.Instance) bool { return uuid != "" && in.UUID != uuid }
		return guests.GuestAddresses(context.Background(), isOther) // It has its own timeout, and serves all callers.
	})
}

// observationLag is how long after an operation the last observation may still show the state before it.
const observationLag = 10 * time.Second

// hideObservationLag shows an operation that has just ended as still running, if its instance was not yet observed on
// its recorded host. A new guest would otherwise appear as missing, and a migrated one as moved behind novaplan's back.
func hideObservationLag(s *wire.Status, st state.State, now time.Time) {
	recent := map[string]string{}
	for _, o := range st.Operations.All() {
		if o.Phase == state.Done && now.Sub(o.Ended) < observationLag {
			recent[string(o.Instance)] = cmp.Or(o.Action.Activity(), "unknown")
		}
	}
	for i := range s.Instances {
		in := &s.Instances[i]
		if word := recent[in.Address]; word != "" {
			if have, ok := st.Instances.Get(in.Address); ok &&
				(in.State == "missing" || in.Host != string(have.Host)) {
				in.State, in.Note = word, have.Why
			}
		}
	}
}

type instanceInput struct {
	ReadParams
	BackupParams
	Address string `query:"address" required:"true" maxLength:"1024" doc:"such as instance.web[0]"`
}

func (h *Handler) getInstance(ctx context.Context, st state.State, req *instanceInput) (*wire.InstanceDetail, error) {
	backups, err := req.filter()
	if err != nil {
		return nil, err
	}
	opts := status.Options{Continuous: h.Shared || h.driftStatus() != nil, Backups: backups, Owns: scopeOf(ctx).Owns}
	opts.Rounds = h.replicaRounds()
	named := &addressInput{Address: req.Address}
	detail, err := findOne(ctx, named, st.Instances.Len(), func(address spec.Address) (*wire.InstanceDetail, bool) {
		var seen *observed.Fleet
		st, seen, _ = planner.Excerpt(st, h.lastObserved(), []spec.Address{address})
		found := status.Detail(st, seen, address, opts)
		return found, found != nil
	})
	if err != nil {
		return nil, err
	}
	s := &wire.Status{Instances: []wire.Instance{detail.Instance}, Backups: detail.Backups}
	if uuid := detail.Instance.UUID; uuid != "" {
		status.AddGuestAddresses(s, h.lastReported(uuid))
	}
	if h.Executor != nil {
		h.applies.AddActivity(s, st, h.Identity)
	}
	hideObservationLag(s, st, time.Now())
	scopeOf(ctx).Status(st, s)
	detail.Instance, detail.Backups = s.Instances[0], s.Backups
	return detail, nil
}

// parseOptionalAddress returns the full form of an address in a request. An empty one stays empty.
func parseOptionalAddress(ctx context.Context, text string) (spec.Address, error) {
	if text == "" {
		return "", nil
	}
	return scopeOf(ctx).ParseAddress(text)
}
