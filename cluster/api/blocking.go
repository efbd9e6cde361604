package api

import (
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
	Index uint64 `query:"index" doc:"X-Novaplan-Index of an answer before: wait until there is something newer"`
	Wait  string `query:"wait" doc:"how long to wait with index, such as 30s; at most 10m"`
	Stale bool   `query:"stale" doc:"whichever member answers, from what it knows"`
}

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
		return 0, &wire.Error{Code: CodeInvalid, Message: fmt.Sprintf("wait=%.20s: want a duration such as 30s", text)}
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

// recordChanges returns a channel that is closed at the next change of the record, or nil if the record can't change.
func (h *Handler) recordChanges() <-chan struct{} {
	if h.Record == nil {
		return nil
	}
	return h.Record.Changes()
}
