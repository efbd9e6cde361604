package api

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"net/http"
	"strconv"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/budget"
	"github.com/novaplan/novaplan/internal/server/api/convert"
	"github.com/novaplan/novaplan/internal/server/api/history"
	"github.com/novaplan/novaplan/internal/server/api/scope"
	"github.com/novaplan/novaplan/planner"
)

func (h *Handler) registerEventRoutes() {
	register(h, viewers().orStale().forStacks(), huma.Operation{
		OperationID: "events", Method: http.MethodGet, Path: "/v1/events", Tags: []string{"history"},
		Summary: "Stream events, from any point of the history on",
		Description: "Events of the history have their number as id, each exactly once: " +
			"resume with Last-Event-ID or index=. Those " +
			"after an index that is older than what is kept are answered with 410 and the code compacted. " +
			"With progress=true the progress of operations " +
			"comes between, without an id and without promise.",
		Responses: map[string]*huma.Response{"200": {Description: "Events", Content: map[string]*huma.MediaType{
			sseContentType: {Schema: h.schemaOf(wire.HistoryEvent{})},
		}}},
	}, h.followEvents)
	register(h, viewers().orStale().forStacks(), huma.Operation{
		OperationID: "history", Method: http.MethodGet, Path: "/v1/history", Tags: []string{"history"},
		Summary: "Who did what, when and from where; oldest first",
	}, blocking(h, h.listHistory))
}

type eventsInput struct {
	Last     string `header:"Last-Event-ID" doc:"number of the last event that was seen"`
	Index    string `query:"index" doc:"the same, for clients that can't set headers; neither: from now on"`
	Progress bool   `query:"progress" doc:"also how far operations are"`
	Stale    bool   `query:"stale" doc:"from whichever member answers"`
}

// lastSeen returns the number of the last event that the client has, by default that of the newest event.
func (in *eventsInput) lastSeen(st state.State) (uint64, error) {
	for _, text := range []string{in.Last, in.Index} {
		if text == "" {
			continue
		}
		n, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			return 0, &wire.Error{Code: wire.CodeInvalid, Message: fmt.Sprintf("%q is no number of an event", text)}
		}
		return n, nil
	}
	return st.LastEvent, nil
}

// followEvents streams the history, and optionally progress, until the client disconnects.
func (h *Handler) followEvents(ctx context.Context, req *eventsInput) (*huma.StreamResponse, error) {
	st := h.Planner.State()
	after, err := req.lastSeen(st)
	if err != nil {
		return nil, err
	}
	if after > st.LastEvent && req.Stale { // this member lags or the record was replaced; only the leader knows which
		return nil, &wire.Error{
			Code: wire.CodeUnavailable,
			Message: fmt.Sprintf("this member knows the events up to %d only: ask another, or without stale",
				st.LastEvent),
		}
	}
	oldest, _ := st.HistoryOf(scopeOf(ctx).Includes)
	if err := CheckResumable(after, oldest, st.LastEvent); err != nil {
		return nil, err
	}
	var progress <-chan planner.Progress
	if req.Progress && h.Executor != nil {
		progress = scopeOf(ctx).Progress(ctx, st, h.Executor.Follow(ctx))
	}
	return &huma.StreamResponse{Body: func(hc huma.Context) {
		_, w := humago.Unwrap(hc)
		h.streamHistory(ctx, newSSEStream(w), after, progress)
	}}, nil
}

// CheckResumable returns an error if a client that has seen the event numbered after can't resume in a history that
// holds the events from oldest to newest.
func CheckResumable(after, oldest, newest uint64) error {
	switch {
	case after+1 < oldest:
		return compactedError(after, oldest)
	case after > newest:
		return historyReplacedError(after, newest)
	}
	return nil
}

func compactedError(after, oldest uint64) error {
	return &wire.Error{
		Code:    wire.CodeCompacted,
		Message: fmt.Sprintf("events after %d are gone, the oldest that is kept is %d", after, oldest),
		Detail:  []string{"Look at the state as it is now, then follow from there."},
	}
}

// historyReplacedError reports that the history isn't the one that the caller has seen, so event numbers are being
// reused.
func historyReplacedError(after, newest uint64) error {
	return &wire.Error{
		Code: wire.CodeCompacted,
		Message: fmt.Sprintf("event %d is not in this history, which ends at %d: "+
			"the record was restored from an archive", after, newest),
		Detail: []string{"Look at the state as it is now, then follow from there."},
	}
}

// streamHistory sends every event after the given one, in order and once, while the caller's credentials stay valid.
func (h *Handler) streamHistory(ctx context.Context, s *sseStream, after uint64, progress <-chan planner.Progress) {
	beat := time.NewTicker(sseKeepAlive)
	defer beat.Stop()
	s.Ping() // shows the client that the stream is open
	var last *state.Event
	events := scopeOf(ctx).History()
	for {
		changes := h.recordChanges() // before State, so that no change is missed
		st := h.Planner.State()
		if err := checkCredentials(callOf(ctx).caller, st); err != nil {
			s.Fail(err)
			return
		}
		if oldest, _ := st.HistoryOf(scopeOf(ctx).Includes); after+1 < oldest { // the client reads too slowly
			s.Fail(compactedError(after, oldest))
			return
		}
		if !isSameHistory(st, after, last) {
			s.Fail(historyReplacedError(after, st.LastEvent))
			return
		}
		for e := range st.EventsAfter(after) {
			if shown, ok := events.Convert(&st, e); ok {
				s.Put("history", e.Seq, shown)
			}
			after, last = e.Seq, e
			if ctx.Err() != nil {
				return
			}
		}
		s.Flush()
		select {
		case <-ctx.Done():
			return
		case <-changes:
		case <-beat.C:
			s.Ping()
		case p, ok := <-progress:
			if !ok {
				progress = nil
				continue
			}
			s.Send(convert.FromProgress(&p))
		}
	}
}

// isSameHistory reports whether the record still continues from the event numbered after. The argument last is that
// event as it was sent, or nil if none was. Restoring an archive reuses event numbers.
func isSameHistory(st state.State, after uint64, last *state.Event) bool {
	if st.LastEvent < after {
		return false
	}
	if last == nil {
		return true
	}
	for now := range st.EventsAfter(after - 1) {
		return now.Seq != after || now.Index == last.Index && now.At.Equal(last.At)
	}
	return true
}

type historyInput struct {
	ReadParams
	After   uint64 `query:"after" doc:"only events after this one"`
	Before  uint64 `query:"before" doc:"only events before this one"`
	Limit   int    `query:"limit" minimum:"0" maximum:"10000" doc:"number of newest events; 0: 100"`
	Address string `query:"address" maxLength:"1024" doc:"only events about this instance, host or block"`
	Words   string `query:"q" maxLength:"256" doc:"only events that contain all these words"`
	Routine string `header:"Novaplan-Routine" doc:"few: routine events leave room for the others within the limit"`
}

func (h *Handler) listHistory(ctx context.Context, st state.State, req *historyInput) (wire.History, error) {
	address, err := parseOptionalAddress(ctx, req.Address)
	if err != nil {
		return wire.History{}, err
	}
	limit, last := cmp.Or(req.Limit, 100), st.LastEvent
	if req.Before > 0 {
		last = min(last, req.Before-1)
	}
	sc := scopeOf(ctx)
	if address != "" && !sc.Owns(address) {
		sc = sc.Widest()
	}
	thinning := req.Routine == wire.FewRoutine && req.Words == ""
	searching := address != "" || req.Words != "" || thinning
	start := st.OldestEvent() - 1 // A search reads everything, because an approval may be much older than its events.
	if !searching && !sc.Selected {
		start = history.StartOfNewest(st, last, limit+1) // One extra event shows that there are more.
	}
	found := describeHistory(sc, st)
	chosen := findEvents(sc, st, max(start, req.After), last, history.NewSubject(address, found.Renames))
	switch {
	case thinning:
		chosen, found.Omitted, found.More = history.Thin(chosen, limit)
	case req.Words == "":
		found.More, chosen = len(chosen) > limit, chosen[max(0, len(chosen)-limit):]
	}
	if err := callOf(ctx).reserved.GrowForWork(ctx, int64(len(chosen))*budget.CostOfRow); err != nil {
		return wire.History{}, err
	}
	query, approvals := parseSearch(req.Words), history.Approvals{}
	for e, isChosen := range convertWithApprovals(sc, st, start, chosen) {
		if searching {
			approvals.Attribute(&e)
		}
		if isChosen && query.MatchesEvent(&e) {
			found.Events = append(found.Events, e)
		}
	}
	if extra := len(found.Events) - limit; extra > 0 {
		found.More, found.Events = true, found.Events[extra:]
	}
	return found, nil
}

// describeHistory returns the extent and the renames of a scope's history, without its events.
func describeHistory(sc scope.Scope, st state.State) wire.History {
	found := wire.History{Events: []wire.HistoryEvent{}, Newest: st.LastEvent}
	found.Oldest, _ = st.HistoryOf(sc.Includes)
	for _, r := range sc.Narrow(st).Renames() {
		found.Renames = append(found.Renames, wire.Rename{At: r.At, From: string(r.From), To: string(r.To)})
	}
	return found
}

// findEvents returns a scope's events about a subject that follow the one numbered after, up to and including last.
func findEvents(sc scope.Scope, st state.State, after, last uint64, about history.Subject) (all []*state.Event) {
	for e := range st.EventsAfter(after) {
		if e.Seq > last {
			break
		}
		if about.Matches(string(e.Address), e.At) && sc.Includes(e.Owner()) {
			all = append(all, e)
		}
	}
	return all
}

// convertWithApprovals yields the chosen events in wire form, with true. Between them, with false, it yields the
// scope's other events after start that may name their approvers.
func convertWithApprovals(
	sc scope.Scope, st state.State, start uint64, chosen []*state.Event,
) iter.Seq2[wire.HistoryEvent, bool] {
	requests := map[string]bool{}
	for _, e := range chosen {
		requests[e.Request] = e.Request != ""
	}
	return func(yield func(wire.HistoryEvent, bool) bool) {
		events, rest := sc.History(), chosen
		for e := range st.EventsAfter(start) {
			if len(rest) == 0 {
				return
			}
			isChosen := e == rest[0]
			if isChosen {
				rest = rest[1:]
			} else if e.By == "" || !requests[e.Request] {
				continue
			}
			if shown, ok := events.Convert(&st, e); ok && !yield(shown, isChosen) {
				return
			}
		}
	}
}
