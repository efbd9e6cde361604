package api

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
)

// ReadParams are the query parameters of every GET that reads the record. The type is exported because huma ignores the
// parameters of unexported embedded structs.
type ReadParams struct {
	Index uint64 `query:"index" doc:"X-Novaplan-Index of an answer before: wait until the answer is another"`
	Wait  string `query:"wait" doc:"how long to wait with index, such as 30s; at most 10m"`
	Stale bool   `query:"stale" doc:"whichever member answers, from what it knows"`
}

func (r *ReadParams) readParams() *ReadParams { return r }

// readInput is the input of a route that embeds ReadParams.
type readInput interface{ readParams() *ReadParams }

// How long a GET with an index waits.
const (
	defaultWait = 5 * time.Minute
	maxWait     = 10 * time.Minute
)

// parseWait reads the query parameter wait.
func parseWait(text string) (time.Duration, error) {
	if text == "" {
		return defaultWait, nil
	}
	d, err := time.ParseDuration(text)
	if err != nil || d < 0 {
		return 0, &wire.Error{Code: wire.CodeInvalid, Message: fmt.Sprintf("wait=%.20s: want a duration such as 30s", text)}
	}
	return min(d, maxWait), nil
}

// awaitRecord returns the record. If the request has an index, it first waits until the record is newer or the wait
// times out.
func (h *Handler) awaitRecord(ctx context.Context, r *ReadParams) (state.State, error) {
	wait, err := parseWait(r.Wait)
	if err != nil {
		return state.State{}, err
	}
	over := time.NewTimer(wait)
	defer over.Stop()
	for {
		changes := h.recordChanges()
		st := h.Planner.State()
		callOf(ctx).header.Set(IndexHeader, strconv.FormatUint(st.Index, 10))
		if r.Index == 0 || st.Index > r.Index {
			return st, checkCredentials(callOf(ctx).caller, st)
		}
		select {
		case <-ctx.Done():
			return st, ctx.Err()
		case <-over.C:
			return st, checkCredentials(callOf(ctx).caller, h.Planner.State())
		case <-changes:
		}
	}
}

// reader computes the body of a response from a state of the record. It may be called many times for one request.
type reader[I readInput, T any] func(context.Context, state.State, I) (T, error)

// blocking makes a route of read. Given an index, the route waits until its answer differs from the one that the caller
// got with that index. It looks again whenever the record changes.
func blocking[I readInput, T any](h *Handler, read reader[I, T]) func(context.Context, I) (*out[T], error) {
	return func(ctx context.Context, req I) (*out[T], error) { return awaitAnswer(ctx, h, req, read, maxWait) }
}

// polling is like blocking for a cheap answer from the last observation, which also changes without the record.
func polling[I readInput, T any](h *Handler, read reader[I, T]) func(context.Context, I) (*out[T], error) {
	return func(ctx context.Context, req I) (*out[T], error) { return awaitAnswer(ctx, h, req, read, time.Second) }
}

// After each look, a waiting request rests for a multiple of the time that took. This bounds its cost on a busy fleet.
const (
	restFactor = 10
	maxRest    = 3 * time.Second
)

// awaitAnswer returns the answer of read as soon as it is news to the caller, looking at least once in each interval.
// That an object isn't found is an answer like any other, so a caller can wait for it to appear.
func awaitAnswer[I readInput, T any](
	ctx context.Context, h *Handler, req I, read reader[I, T], interval time.Duration,
) (*out[T], error) {
	wait, err := parseWait(req.readParams().Wait)
	if err != nil {
		return nil, err
	}
	c := callOf(ctx)
	watch := h.answers.Watch(fmt.Sprint(c.caller.Key(), c.scope), c.request.URL, req.readParams().Index)
	waiting, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	for {
		begun, changes, st := time.Now(), h.recordChanges(), h.Planner.State()
		c.header.Set(IndexHeader, strconv.FormatUint(st.Index, 10))
		if err := cmp.Or(ctx.Err(), checkCredentials(c.caller, st)); err != nil {
			return nil, err
		}
		body, err := read(ctx, st, req)
		if err != nil && AsError(err).Code != wire.CodeNotFound {
			return nil, err
		}
		if sum := sumOfAnswer(body); watch.IsNews(st.Index, sum) || waiting.Err() != nil {
			watch.Deliver(st.Index, sum)
			return &out[T]{Body: body}, err
		}
		c.reserved.Release()
		rested := time.After(min(restFactor*time.Since(begun), maxRest))
		select {
		case <-waiting.Done():
		case <-changes:
		case <-time.After(interval):
		}
		select {
		case <-waiting.Done():
		case <-rested:
		}
	}
}

// recordChanges returns a channel that is closed at the next change of the record, or nil if the record can't change.
func (h *Handler) recordChanges() <-chan struct{} {
	if h.Record == nil {
		return nil
	}
	return h.Record.Changes()
}
