package api

import (
	"cmp"
	"context"
	"strings"
	"weak"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/convert"
	"github.com/novaplan/novaplan/internal/server/api/scope"
	"github.com/novaplan/novaplan/internal/server/api/validate"
	"github.com/novaplan/novaplan/spec"
)

// EncodeSpec returns s in the form that requests carry. Its secrets must be sealed.
func EncodeSpec(s *spec.Spec) (*wire.Spec, error) { return convert.EncodeSpec(s) }

// DecodeSpec is the inverse of EncodeSpec. It rejects damaged chunks and anything else that EncodeSpec never writes.
func DecodeSpec(w *wire.Spec) (*spec.Spec, error) { return convert.DecodeSpec(w) }

// decodeRequestSpec decodes the spec of a request. A nil spec stands for the one in force and stays nil.
func (h *Handler) decodeRequestSpec(ctx context.Context, s *wire.Spec) (*spec.Spec, error) {
	if s == nil {
		return nil, nil
	}
	decoded, err := h.chunks.DecodeSpec(s)
	if err != nil {
		return nil, validate.Reject(validate.Mistakes{"body.spec: " + err.Error()})
	}
	err = cmp.Or(scopeOf(ctx).CheckSpec(decoded), scope.CheckCephLogins(callOf(ctx).caller, h.Planner.State(), decoded))
	if err != nil || h.CheckEvaluated == nil {
		return decoded, err
	}
	st := h.Planner.State()
	checked := checkedSpec{against: weak.Make(st.Desired)}
	checked.digests = strings.Join(convert.Each(s.Chunks, func(c *wire.Chunk) string { return c.Digest }), " ")
	if h.checked.Load() != checked { // An apply brings the spec that its plan has just brought.
		if mistakes := h.CheckEvaluated(ctx, decoded, Catalog(st)); len(mistakes) > 0 {
			return nil, diagnosticsError(mistakes)
		}
		h.checked.Store(checked)
	}
	return decoded, nil
}

// checkedSpec identifies a spec that had no mistakes, and the applied spec whose catalog it was checked against.
type checkedSpec struct {
	digests string
	against weak.Pointer[state.Desired]
}

// resolveSpec returns the spec that a request refers to: its own, a kept revision's, a pending plan's, or nil for the
// one in force.
func (h *Handler) resolveSpec(ctx context.Context, brought *wire.Spec, from wire.From) (*spec.Spec, error) {
	st := scopeOf(ctx).Widest().Narrow(h.Planner.State())
	switch {
	case brought != nil && from != (wire.From{}), from.Revision != 0 && from.Pending != "":
		return nil, &wire.Error{
			Code:    wire.CodeInvalid,
			Message: "a request is about one spec: one that it brings, a revision, or a pending plan",
		}
	case from.Revision != 0:
		rev, err := findRevision(st, from.Revision)
		if err != nil {
			return nil, err
		}
		return st.SpecOf(rev)
	case from.Pending != "":
		p, err := findPendingPlan(st, from.Pending)
		if err != nil {
			return nil, err
		}
		return st.SpecOf(&p.Manifest)
	}
	return h.decodeRequestSpec(ctx, brought)
}
