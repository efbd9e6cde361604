package api

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/convert"
	"github.com/novaplan/novaplan/spec/hcltext"
)

func (h *Handler) registerRevisionRoutes() {
	register(h, viewers().orStale().forStacks(), huma.Operation{
		OperationID: "revisions", Method: http.MethodGet, Path: "/v1/revisions", Tags: []string{"history"},
		Summary: "The revisions of the spec that are kept",
	}, blocking(h, h.listRevisions))
	register(h, viewers().orStale().forStacks(), huma.Operation{
		OperationID: "diff", Method: http.MethodGet, Path: "/v1/revisions/{from}/diff/{to}", Tags: []string{"history"},
		Summary: "The differences between two revisions; of secrets only that they differ",
	}, h.diffRevisions)
	register(h, viewers().orStale().forStacks(), huma.Operation{
		OperationID: "spec", Method: http.MethodGet, Path: "/v1/spec", Tags: []string{"history"},
		Summary: "A recorded spec as HCL to read: values instead of expressions, and no secrets",
	}, h.getSpecText)
}

func (h *Handler) listRevisions(ctx context.Context, st state.State, _ *ReadParams) (wire.Revisions, error) {
	found := wire.Revisions{Revisions: []wire.Revision{}}
	heads := st.Heads()
	for _, r := range scopeOf(ctx).Narrow(st).Revisions.All() {
		rev := convert.FromRevision(r)
		rev.InForce, rev.EndedAgo = r.Number == heads[r.TenantName()], h.overlaps.EndedAgo(r)
		if rev.InForce {
			rev.Follows = h.followedSource(r.TenantName())
		}
		found.Revisions = append(found.Revisions, rev)
	}
	return found, nil
}

// findRevision returns a kept revision, or an error that names the range of kept ones.
func findRevision(st state.State, n uint64) (*state.Revision, error) {
	if rev, ok := st.RevisionByNumber(n); ok {
		return rev, nil
	}
	e := &wire.Error{Code: wire.CodeNotFound, Message: fmt.Sprintf("there is no revision %d", n)}
	first, last := uint64(0), uint64(0)
	for _, r := range st.Revisions.All() {
		if first == 0 {
			first = r.Number
		}
		last = r.Number
	}
	if last > 0 {
		e.Detail = []string{fmt.Sprintf("Those from %d to %d are kept; `novaplan history` lists them.", first, last)}
	}
	return nil, e
}

type diffInput struct {
	From  uint64 `path:"from"`
	To    uint64 `path:"to"`
	Stale bool   `query:"stale" doc:"whichever member answers, from what it knows"`
}

func (h *Handler) diffRevisions(ctx context.Context, req *diffInput) (*out[wire.Difference], error) {
	if err := h.reservePlan(ctx, nil); err != nil {
		return nil, err
	}
	from, err := h.resolveSpec(ctx, nil, wire.From{Revision: req.From})
	if err != nil {
		return nil, err
	}
	to, err := h.resolveSpec(ctx, nil, wire.From{Revision: req.To})
	if err != nil {
		return nil, err
	}
	return respond(wire.Difference{From: req.From, To: req.To, Blocks: convert.Difference(from, to)})
}

type specTextInput struct {
	Revision uint64 `query:"revision" doc:"a kept revision; by default the applied one"`
	Pending  string `query:"pending" maxLength:"64" doc:"a plan that waits for approval"`
	Address  string `query:"address" maxLength:"1024" doc:"only this block, or this element of one"`
	Offset   int    `query:"offset" minimum:"0" doc:"lines to skip"`
	Limit    int    `query:"limit" minimum:"0" maximum:"20000" doc:"lines to return; 0: 2000. A part also ends after 1 MiB"`
	Stale    bool   `query:"stale" doc:"whichever member answers, from what it knows"`
}

// The size of a part of a spec's text.
const (
	defaultSpecLines = 2000
	maxSpecPart      = 1 << 20 // bytes after which no further line is added
)

func (h *Handler) getSpecText(ctx context.Context, req *specTextInput) (*out[wire.SpecText], error) {
	only, err := parseOptionalAddress(ctx, req.Address)
	if err == nil {
		err = h.reservePlan(ctx, nil)
	}
	if err != nil {
		return nil, err
	}
	s, err := h.resolveSpec(ctx, nil, wire.From{Revision: req.Revision, Pending: req.Pending})
	if err != nil {
		return nil, err
	}
	part := wire.SpecText{Revision: req.Revision, Offset: req.Offset}
	if st := h.Planner.State(); s == nil {
		s, part.Revision = scopeOf(ctx).SpecInForce(st), scopeOf(ctx).Narrow(st).Revision
	}
	only = only.In(s.TenantName())
	var text strings.Builder
	hcltext.Write(s, only, func(line string) {
		switch taken := part.Lines - req.Offset; {
		case taken < 0 || part.Next > 0:
		case taken == cmp.Or(req.Limit, defaultSpecLines) || text.Len() >= maxSpecPart:
			part.Next = part.Lines
		default:
			text.WriteString(line + "\n")
		}
		part.Lines++
	})
	if only != "" && part.Lines == 0 {
		return nil, &wire.Error{Code: wire.CodeNotFound, Message: "this spec has no " + string(only)}
	}
	part.Text = text.String()
	return respond(part)
}
