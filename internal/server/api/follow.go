package api

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/auth"
	"github.com/novaplan/novaplan/internal/server/api/problem"
	"github.com/novaplan/novaplan/planner"
)

type followInput struct {
	Request string `path:"request"`
}

// followRequest streams the progress of a request that was approved earlier, for a client that reconnects or for
// another user. Operations that have already ended are sent first.
func (h *Handler) followRequest(ctx context.Context, req *followInput) (*huma.StreamResponse, error) {
	if h.Executor == nil {
		return nil, h.readOnlyError()
	}
	progress := h.followProgress(ctx)
	st := h.Planner.State()
	sc := scopeOf(ctx)
	r, known := sc.Request(st, req.Request)
	tenant := sc.Tenant
	if known {
		tenant = r.Tenant
	}
	ids, ok := h.requests.get(tenant + "/" + req.Request)
	if !ok {
		if ids, ok = st.OperationsOf(req.Request), known; known {
			ids = st.CausedBy(r)
		}
		slices.SortFunc(ids, state.CompareIDs)
	}
	ids = sc.Operations(st, ids)
	if !ok && len(ids) == 0 {
		return nil, &wire.Error{Code: wire.CodeNotFound, Message: "there is no request " + req.Request + " any more"}
	}
	return &huma.StreamResponse{Body: func(hc huma.Context) {
		_, w := humago.Unwrap(hc)
		s := newSSEStream(w)
		for _, o := range h.lookUpOperations(ctx, ids) {
			if state.Phase(o.Phase).Final() {
				s.PutFinished(&wire.Event{Operation: &o})
			}
		}
		s.Flush()
		if h.streamProgress(ctx, s, ids, progress) {
			h.sendResult(ctx, s, ids)
		}
	}}, nil
}

// followProgress subscribes to the progress of all operations that the caller may know of.
func (h *Handler) followProgress(ctx context.Context) <-chan planner.Progress {
	return scopeOf(ctx).Widest().Progress(ctx, h.Planner.State(), h.Executor.Follow(ctx))
}

// streamProgress streams progress until the operations can't change any more or the caller's credentials become
// invalid. It reports whether the stream should end with sendResult.
func (h *Handler) streamProgress(
	ctx context.Context, s *sseStream, ids []string, progress <-chan planner.Progress,
) bool {
	ours := make(map[string]bool, len(ids))
	for _, id := range ids {
		ours[id] = true
	}
	ended := make(chan error, 1)
	go func() { ended <- h.Executor.AwaitOperations(ctx, ids) }()
	beat := time.NewTicker(sseKeepAlive)
	defer beat.Stop()
	var waiting progressBatch
	for {
		var changes <-chan struct{}
		// The command in this process can't be locked out, so it needn't wake up for every entry of the log.
		if caller := callOf(ctx).caller; caller.Kind != auth.Local || caller.Revocable() {
			changes = h.recordChanges() // before State, so that no change is missed
			if err := checkCredentials(caller, h.Planner.State()); err != nil {
				s.Fail(err)
				return false
			}
		}
		select {
		case <-changes:
		case p, ok := <-progress:
			if !ok {
				progress = nil
				continue
			}
			if ours[p.Operation.ID] {
				waiting.Add(&p)
			}
			if len(ids) < batchThreshold {
				waiting.SendTo(s)
			}
		case <-waiting.Due():
			waiting.SendTo(s)
		case <-beat.C:
			s.Ping()
		case err := <-ended:
			waiting.SendTo(s)
			if err == nil {
				h.catchUp(s, ours, progress)
			}
			s.Drain(progress)
			if err != nil && h.Shared {
				// Another member continues the work. Without a result the client reconnects and follows it there.
				return false
			}
			if err != nil && ctx.Err() == nil {
				s.Send(wire.Event{Type: wire.EventError, Error: problem.AsError(h.redactError(ctx, err))})
			}
			return true
		}
	}
}

// catchUpLimit bounds the wait for an end that was reported before the stream began.
const catchUpLimit = time.Second

// catchUp buffers the progress of operations that are done, up to their ends. The record is ahead of the progress, so
// the warnings of a last step may still be on their way.
func (h *Handler) catchUp(s *sseStream, ours map[string]bool, progress <-chan planner.Progress) {
	st, limit := h.Planner.State(), time.After(catchUpLimit)
	for id := range ours {
		op, known := st.Operations.Get(id)
		for known && op.Phase == state.Done && !s.ended[id] {
			select {
			case p, ok := <-progress:
				if !ok {
					return
				}
				if ours[p.Operation.ID] {
					s.putProgress(&p)
				}
			case <-limit:
				return
			}
		}
	}
}

// sendResult sends the overall result, preceded by the end of each operation that wasn't reported yet. Progress may be
// dropped in transit, so the ends are taken from the record.
func (h *Handler) sendResult(ctx context.Context, s *sseStream, ids []string) {
	result := wire.Result{Failed: []wire.Operation{}, Left: []wire.Operation{}}
	for _, o := range h.lookUpOperations(ctx, ids) {
		switch state.Phase(o.Phase) {
		case state.Done:
			result.Done++
		case state.Failed, state.Revoked:
			result.Failed = append(result.Failed, o)
		default:
			result.Left = append(result.Left, h.withParkedCause(ctx, o))
		}
		if state.Phase(o.Phase).Final() {
			s.PutFinished(&wire.Event{Operation: &o})
		}
	}
	s.Send(wire.Event{Type: wire.EventSettled, Result: &result})
}

// withParkedCause gives a parked operation its cause as the error. The record doesn't have it, and the progress that
// carries it may have been dropped, sent before the client came, or still be on its way.
func (h *Handler) withParkedCause(ctx context.Context, o wire.Operation) wire.Operation {
	if parked, ok := h.Executor.(ParkedOperations); ok && !state.Phase(o.Phase).Final() {
		if cause := parked.ParkedCause(o.ID); cause != nil {
			o.Error = h.redactError(ctx, cause).Error()
		}
	}
	return o
}

// maxCachedRequests limits the size of requestOperations.
const maxCachedRequests = 1000

// requestOperations remembers the operations that recent requests wait for. Unlike the record's list, this includes
// operations that were already under way when the request was approved.
type requestOperations struct {
	mu    sync.Mutex
	ids   map[string][]string
	order []string
}

func newRequestOperations() *requestOperations { return &requestOperations{ids: map[string][]string{}} }

func (r *requestOperations) put(request string, ids []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, known := r.ids[request]; known {
		return
	}
	r.ids[request] = ids
	r.order = append(r.order, request)
	if len(r.order) > maxCachedRequests {
		delete(r.ids, r.order[0])
		r.order = r.order[1:]
	}
}

func (r *requestOperations) get(request string) ([]string, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	ids, ok := r.ids[request]
	return ids, ok
}
