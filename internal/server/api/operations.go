package api

import (
	"cmp"
	"context"
	"net/http"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/budget"
	"github.com/novaplan/novaplan/internal/server/api/convert"
)

func (h *Handler) registerOperationRoutes() {
	register(h, viewers().orStale().forStacks(), huma.Operation{
		OperationID: "operations", Method: http.MethodGet, Path: "/v1/operations", Tags: []string{"apply"},
		Summary: "Current and recent operations",
	}, blocking(h, h.listOperations))
	register(h, viewers().orStale().forStacks(), huma.Operation{
		OperationID: "operation", Method: http.MethodGet, Path: "/v1/operations/{id}", Tags: []string{"apply"},
		Summary: "One operation",
	}, blocking(h, h.getOperation))
}

type operationsInput struct {
	ReadParams
	Request  string `query:"request" doc:"only those of this request"`
	Phase    string `query:"phase" doc:"only those in this phase"`
	Instance string `query:"instance" maxLength:"1024" doc:"only those of the instance with this address"`
	Limit    int    `query:"limit" minimum:"0" doc:"at most so many: running, failed, pending, then the latest; 0: all"`
}

func (h *Handler) listOperations(ctx context.Context, st state.State, req *operationsInput) (wire.Operations, error) {
	instance, err := parseOptionalAddress(ctx, req.Instance)
	if err != nil {
		return wire.Operations{}, err
	}
	if err := callOf(ctx).reserved.GrowForWork(ctx, int64(st.Operations.Len())*budget.CostOfOperation); err != nil {
		return wire.Operations{}, err
	}
	sc := scopeOf(ctx)
	if req.Request != "" || instance != "" { // A drain of the host stack has operations of all stacks.
		sc = sc.Widest()
	}
	var matches []*state.Operation
	for _, o := range st.Operations.All() {
		if sc.Includes(o.Owner()) && (req.Request == "" || o.Request == req.Request) &&
			(req.Phase == "" || string(o.Phase) == req.Phase) && (instance == "" || o.Instance == instance) {
			matches = append(matches, o)
		}
	}
	found := wire.Operations{Operations: []wire.OperationDetail{}, Total: len(matches)}
	if req.Limit > 0 && req.Limit < len(matches) {
		matches = selectUrgent(matches, req.Limit)
	}
	slices.SortFunc(matches, func(a, b *state.Operation) int { return state.CompareIDs(a.ID, b.ID) })
	redact := sc.Redactor(st)
	for _, o := range matches {
		found.Operations = append(found.Operations, describeOperation(o, redact))
	}
	return found, nil
}

// urgency ranks the phases for a list that can't hold all operations. Other phases rank lowest.
var urgency = map[state.Phase]int{state.Running: 3, state.Revoking: 3, state.Failed: 2, state.Pending: 1}

// selectUrgent returns the most urgent operations, of which there are more than limit. A night of backups must not hide
// what people did: upkeep that isn't running keeps its rank for a quarter of the places, and the rest of it gets only
// those that are left.
func selectUrgent(all []*state.Operation, limit int) []*state.Operation {
	isPeoples := func(o *state.Operation) bool {
		return !o.IsUpkeep() || o.Phase == state.Running || o.Phase == state.Revoking
	}
	all = append(mostUrgent(all, limit, isPeoples),
		mostUrgent(all, limit, func(o *state.Operation) bool { return !isPeoples(o) })...)
	slices.SortFunc(all, compareUrgency)
	var first, last []*state.Operation
	share := (limit + 3) / 4
	for _, o := range all {
		switch {
		case isPeoples(o):
			first = append(first, o)
		case share > 0:
			first, share = append(first, o), share-1
		default:
			last = append(last, o)
		}
	}
	return append(first, last...)[:limit]
}

// mostUrgent returns the n most urgent operations of a kind, and maybe some more. The page asks whenever an operation
// begins or ends, so it doesn't sort a whole day's.
func mostUrgent(all []*state.Operation, n int, isOfKind func(*state.Operation) bool) (found []*state.Operation) {
	var least *state.Operation
	for _, o := range all {
		if !isOfKind(o) || least != nil && compareUrgency(o, least) > 0 {
			continue
		}
		if found = append(found, o); len(found) == 2*n {
			slices.SortFunc(found, compareUrgency)
			found, least = found[:n], found[n-1]
		}
	}
	return found
}

func compareUrgency(a, b *state.Operation) int {
	if order := cmp.Or(urgency[b.Phase]-urgency[a.Phase], b.Ended.Compare(a.Ended)); order != 0 {
		return order
	}
	return state.CompareIDs(a.ID, b.ID)
}

type operationInput struct {
	ReadParams
	ID string `path:"id"`
}

func (h *Handler) getOperation(ctx context.Context, st state.State, req *operationInput) (wire.OperationDetail, error) {
	o, ok := st.Operations.Get(req.ID)
	if !ok || !scopeOf(ctx).Widest().Includes(o.Owner()) {
		return wire.OperationDetail{}, &wire.Error{
			Code: wire.CodeNotFound, Message: "there is no operation " + req.ID + ", or it ended long ago",
		}
	}
	return describeOperation(o, scopeOf(ctx).Redactor(st)), nil
}

func describeOperation(o *state.Operation, redact func(string) string) wire.OperationDetail {
	detail := convert.FromOperationDetail(o)
	detail.Error, detail.Reason.Message = redact(detail.Error), redact(detail.Reason.Message)
	return detail
}
