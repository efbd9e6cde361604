package scope

import (
	"cmp"
	"context"
	"slices"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/convert"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/spec"
)

// Narrow returns st with only the revisions, pending plans and operations of the scope, and with its revision in force
// as the newest. The result is for listing those, not for planning.
func (s Scope) Narrow(st state.State) state.State {
	if !s.Selected {
		return st
	}
	st.Revision = st.Head(s.Tenant)
	st.Revisions = keep(st.Revisions, s.Tenant, (*state.Revision).TenantName)
	st.Plans = keep(st.Plans, s.Tenant, func(p *state.PendingPlan) string { return p.Manifest.TenantName() })
	st.Operations = keep(st.Operations, s.Tenant, (*state.Operation).Owner)
	return st
}

func keep[V any](all state.Map[V], tenant string, owner func(V) string) state.Map[V] {
	return state.Map[V]{}.Edit(func(put func(string, V), _ func(string)) {
		for key, v := range all.All() {
			if owner(v) == tenant {
				put(key, v)
			}
		}
	})
}

// SpecInForce returns the blocks of the scope that are in force.
func (s Scope) SpecInForce(st state.State) *spec.Spec {
	if !s.Selected {
		return st.Whole()
	}
	return st.Part(s.Tenant)
}

// Operations returns those of ids that the caller may know of.
func (s Scope) Operations(st state.State, ids []string) []string {
	if !s.Confined {
		return ids
	}
	return slices.DeleteFunc(slices.Clone(ids), func(id string) bool {
		o, ok := st.Operations.Get(id)
		return !ok || o.Owner() != s.Tenant
	})
}

// Request looks up a request by id: in the caller's stack, or else among all that the caller may see.
func (s Scope) Request(st state.State, id string) (*state.Request, bool) {
	if r, known := st.RequestOf(s.Tenant, id); known || s.Confined {
		return r, known
	}
	return st.RequestByID(id)
}

// Cancellable returns the pending operations of a request that the caller may withdraw.
func (s Scope) Cancellable(st state.State, request string) (ids []string) {
	r, known := s.Request(st, request)
	for id, o := range st.Operations.All() {
		if o.Request != request || o.Phase != state.Pending || known && !r.Caused(o) {
			continue
		}
		if s.mayCancel(st, o) {
			ids = append(ids, id)
		}
	}
	return ids
}

// Progress passes on the reports about operations of the scope, until in is closed or ctx ends.
func (s Scope) Progress(ctx context.Context, st state.State, in <-chan planner.Progress) <-chan planner.Progress {
	if !s.Selected {
		return in
	}
	out, redact := make(chan planner.Progress, 64), s.Redactor(st)
	go func() {
		defer close(out)
		for {
			select {
			case <-ctx.Done():
				return
			case p, ok := <-in:
				if !ok {
					return
				}
				if p.Operation.Owner() != s.Tenant {
					continue
				}
				p.Message, p.Operation.Error = redact(p.Message), redact(p.Operation.Error)
				select {
				case out <- p:
				case <-ctx.Done():
				}
			}
		}
	}()
	return out
}

// LastEvent returns the number of the newest event of the scope, or 0.
func (s Scope) LastEvent(st state.State) uint64 {
	if !s.Selected {
		return st.LastEvent
	}
	var last uint64
	for e := range st.EventsAfter(0) {
		if e.Owner() == s.Tenant {
			last = e.Seq
		}
	}
	return last
}

// History converts the events of a scope, which it must be given in order. A tenant doesn't see the approval of a drain
// or a repair, so the events about its guests say who approved them.
type History struct {
	scope     Scope
	redact    func(string) string
	approvers map[string]string // by request
	index     uint64            // of the record that redact is from
}

// maxApprovers bounds the memory of a stream that stays open.
const maxApprovers = 10_000

// History returns a converter of events.
func (s Scope) History() *History { return &History{scope: s, approvers: map[string]string{}} }

// Convert returns an event of st in wire form, or false if it is outside the scope.
func (h *History) Convert(st *state.State, e *state.Event) (wire.HistoryEvent, bool) {
	if h.scope.Tenant != "" && e.Kind == "revision" && e.Owner() == "" && e.Request != "" {
		if len(h.approvers) >= maxApprovers {
			clear(h.approvers)
		}
		h.approvers[e.Request] = e.By
	}
	if !h.scope.Includes(e.Owner()) {
		return wire.HistoryEvent{}, false
	}
	out := convert.FromEvent(e)
	if h.scope.Tenant == "" {
		return out, true
	}
	if h.redact == nil || h.index != st.Index {
		h.redact, h.index = h.scope.Redactor(*st), st.Index
	}
	out.By = cmp.Or(out.By, h.approvers[e.Request])
	out.Message = h.redact(out.Message)
	return out, true
}
