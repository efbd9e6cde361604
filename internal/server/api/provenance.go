package api

import (
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
)

// followedSource names the repository or spec_dir that this process follows for a stack, or returns "".
func (h *Handler) followedSource(tenant string) string {
	if h.Folder != nil {
		if f := h.Folder(); f != nil && f.Stack == tenant {
			return f.Source
		}
	}
	return ""
}

// setProvenance notes in an approval where its files came from, and whether they bypass a followed source. A spec that
// the record supplies keeps its own commit, because it didn't come from the approver's folder.
func (h *Handler) setProvenance(a *planner.Approval, from wire.From, claimed *wire.Provenance) {
	st, p := h.Planner.State(), state.Provenance(claimed.OrNone())
	if pending, ok := st.Plans.Get(from.Pending); ok {
		a.Commit, a.Provenance = pending.Manifest.Commit, pending.Manifest.Provenance
		return
	}
	if rev, ok := st.RevisionByNumber(from.Revision); ok {
		was := rev.Provenance.OrNone()
		a.Commit, p = rev.Commit, state.Provenance{
			Subject: was.Subject, Author: was.Author, Committed: was.Committed, Ancestors: was.Ancestors,
			Variables: was.Variables,
		}
	}
	p.Over = h.followedSource(a.Tenant())
	if head, ok := st.RevisionByNumber(st.Head(a.Tenant())); ok && p.Over == "" && head.NewestProvenance().Branch != "" {
		p.Over = head.NewestProvenance().Source // Another process may follow it.
	}
	if p.Over == p.Source {
		p.Over = ""
	}
	if p != (state.Provenance{}) || a.Commit != "" {
		a.Provenance = &p
	}
}
