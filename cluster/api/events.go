package api

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/spec"
)

func (h *Handler) eventRoutes() {
	register(h, viewers().orStale(), huma.Operation{
		OperationID: "events", Method: http.MethodGet, Path: "/v1/events", Tags: []string{"history"},
		Summary: "What happens, from any point of the history on",
		Description: "Events of the history have their number as id, each exactly once: " +
			"resume with Last-Event-ID or index=. Those " +
			"after an index that is older than what is kept are answered with 410 and the code compacted. " +
			"With progress=true the progress of operations " +
			"comes between, without an id and without promise.",
		Responses: map[string]*huma.Response{"200": {Description: "Events", Content: map[string]*huma.MediaType{
			eventStream: {Schema: schemaOf(h.huma, wire.HistoryEvent{})},
		}}},
	}, h.events)
	register(h, viewers().orStale(), huma.Operation{
		OperationID: "history", Method: http.MethodGet, Path: "/v1/history", Tags: []string{"history"},
		Summary: "Who did what, when and from where; oldest first",
	}, h.history)
}

type eventsInput struct {
	Last     string `header:"Last-Event-ID" doc:"number of the last event that was seen"`
	Index    string `query:"index" doc:"the same, for who can't set headers; neither: from now on"`
	Progress bool   `query:"progress" doc:"also how far operations are"`
	Stale    bool   `query:"stale" doc:"from whichever member answers"`
}

// after is the number of the last event that was seen.
func (in *eventsInput) after(st state.State) (uint64, error) {
	for _, text := range []string{in.Last, in.Index} {
		if text == "" {
			continue
		}
		n, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			return 0, &wire.Error{Code: CodeInvalid, Message: fmt.Sprintf("%q is no number of an event", text)}
		}
		return n, nil
	}
	return st.LastEvent, nil
}

// events streams the history, and on request progress, until the client goes away.
func (h *Handler) events(ctx context.Context, req *eventsInput) (*huma.StreamResponse, error) {
	st := h.Planner.State()
	after, err := req.after(st)
	if err != nil {
		return nil, err
	}
	if after > st.LastEvent && req.Stale { // this member is behind, or the record was replaced: a leader knows
		return nil, &wire.Error{
			Code: CodeUnavailable,
			Message: fmt.Sprintf("this member knows the events up to %d only: ask another, or without stale",
				st.LastEvent),
		}
	}
	if err := Resumable(after, st.OldestEvent(), st.LastEvent); err != nil {
		return nil, err
	}
	var progress <-chan planner.Progress
	if req.Progress && h.Executor != nil {
		progress = h.Executor.Follow(ctx)
	}
	return &huma.StreamResponse{Body: func(hc huma.Context) {
		_, w := humago.Unwrap(hc)
		h.tell(ctx, newStream(w), after, progress)
	}}, nil
}

// Resumable says why nobody can go on after an event in a history that has those from oldest to newest; nil: it can be
// done.
func Resumable(after, oldest, newest uint64) error {
	switch {
	case after+1 < oldest:
		return compacted(after, oldest)
	case after > newest:
		return replaced(after, newest)
	}
	return nil
}

func compacted(after, oldest uint64) error {
	return &wire.Error{
		Code:    CodeCompacted,
		Message: fmt.Sprintf("events after %d are gone, the oldest that is kept is %d", after, oldest),
		Detail:  []string{"Look at the state as it is now, then follow from there."},
	}
}

// replaced says that the history isn't the one that the caller has seen: its numbers are given again.
func replaced(after, newest uint64) error {
	return &wire.Error{
		Code: CodeCompacted,
		Message: fmt.Sprintf("event %d is not in this history, which ends at %d: "+
			"the record was restored from an archive", after, newest),
		Detail: []string{"Look at the state as it is now, then follow from there."},
	}
}

// tell sends every event after the given one, in order, each once, for as long as the caller is let in.
func (h *Handler) tell(ctx context.Context, s *stream, after uint64, progress <-chan planner.Progress) {
	beat := time.NewTicker(keepAlive)
	defer beat.Stop()
	s.alive() // so that the client knows that it is heard
	var last *state.Event
	for {
		changes := h.changes() // before State: no change is missed
		st := h.Planner.State()
		if err := stillIn(callOf(ctx).caller, st); err != nil {
			s.fail(err)
			return
		}
		if oldest := st.OldestEvent(); after+1 < oldest { // the client is slower than history is forgotten
			s.fail(compacted(after, oldest))
			return
		}
		if !sameHistory(st, after, last) {
			s.fail(replaced(after, st.LastEvent))
			return
		}
		for e := range st.EventsAfter(after) {
			s.put("history", e.Seq, fromEvent(e))
			after, last = e.Seq, e
			if ctx.Err() != nil {
				return
			}
		}
		s.flush()
		select {
		case <-ctx.Done():
			return
		case <-changes:
		case <-beat.C:
			s.alive()
		case p, ok := <-progress:
			if !ok {
				progress = nil
				continue
			}
			s.send(fromProgress(&p))
		}
	}
}

// sameHistory reports whether a record still goes on from the event with the number after, which was last, nil when
// that isn't known. A restored archive gives numbers again.
func sameHistory(st state.State, after uint64, last *state.Event) bool {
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

// changes is closed when the record is newer than now; nil, and never, when it can't change.
func (h *Handler) changes() <-chan struct{} {
	if h.Record == nil {
		return nil
	}
	return h.Record.Changes()
}

type historyInput struct {
	Reading
	After uint64 `query:"after" doc:"only events after this one"`
	Limit int    `query:"limit" minimum:"0" maximum:"10000" doc:"the newest so many; 0: 100"`
}

func (h *Handler) history(ctx context.Context, req *historyInput) (*out[wire.History], error) {
	st, err := h.await(ctx, &req.Reading)
	if err != nil {
		return nil, err
	}
	limit := uint64(100)
	if req.Limit > 0 {
		limit = uint64(req.Limit)
	}
	after := req.After
	if st.LastEvent > limit {
		after = max(after, st.LastEvent-limit)
	}
	found := wire.History{Events: []wire.HistoryEvent{}, Oldest: st.OldestEvent(), Newest: st.LastEvent}
	for e := range st.EventsAfter(after) {
		found.Events = append(found.Events, fromEvent(e))
	}
	for _, r := range st.Renames() {
		found.Renames = append(found.Renames, wire.Rename{At: r.At, From: string(r.From), To: string(r.To)})
	}
	return answer(found)
}

func fromEvent(e *state.Event) wire.HistoryEvent {
	return wire.HistoryEvent{
		Seq: e.Seq, At: e.At, Index: e.Index, Kind: e.Kind, Address: string(e.Address),
		Message: spec.WithoutLogins(e.Message), // older versions recorded them
		By:      e.By, Request: e.Request, From: e.From,
	}
}
