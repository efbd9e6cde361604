package reconcile

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/internal/commit"
)

// maxProvenanceText limits each text of a provenance, in bytes.
const maxProvenanceText = 1000

// provenanceOf returns what the record keeps about the files of an approval, or nil.
func provenanceOf(st state.State, a planner.Approval) *state.Provenance {
	variables := variablesOf(st, a)
	// Files without a commit that take only some blocks leave the commit before in force.
	leavesCommit := a.Spec != nil && isPartial(a.Options) && restsOnCommit(st, a)
	if a.Provenance == nil && variables == "" && !leavesCommit {
		return nil
	}
	p := a.Provenance.OrNone()
	p.Commit, p.Partial, p.Variables = a.Commit, isPartial(a.Options), variables
	p.Committed = p.Committed.UTC()
	for _, text := range []*string{&p.Commit, &p.Subject, &p.Author, &p.Ancestors, &p.Source, &p.Branch, &p.Over} {
		*text = strings.ToValidUTF8((*text)[:min(len(*text), maxProvenanceText)], "")
	}
	return &p
}

// restsOnCommit reports whether the revision that an approval follows has a commit, or may have left one in force.
func restsOnCommit(st state.State, a planner.Approval) bool {
	head, ok := st.RevisionByNumber(st.Head(a.Tenant()))
	return ok && (head.Commit != "" || head.Provenance.OrNone().Partial)
}

// isPartial reports whether an approval takes only some blocks from its files.
func isPartial(o plan.Options) bool {
	return len(o.Target)+len(o.Exclude)+len(o.Asks) > 0 || o.Destroy || o.RestoreAll != nil
}

// maxVariablesText limits the variables of a provenance, in bytes.
const maxVariablesText = 16 << 10

// variablesOf returns the variables that the applied spec rests on after an approval. A partial one adds to those of
// the revision before, most of which stays applied.
func variablesOf(st state.State, a planner.Approval) string {
	all := a.Provenance.OrNone().Variables
	if head, ok := st.RevisionByNumber(st.Head(a.Tenant())); ok && isPartial(a.Options) {
		all += "\n" + head.Provenance.OrNone().Variables
	}
	var kept strings.Builder
	seen := map[string]bool{"": true}
	for line := range strings.SplitSeq(strings.ToValidUTF8(all, ""), "\n") {
		if name, _, _ := strings.Cut(line, "\t"); !seen[name] && kept.Len()+len(line) < maxVariablesText {
			seen[name] = true
			kept.WriteString(line + "\n")
		}
	}
	return kept.String()
}

// tipOf returns the tip that files with a provenance stand for, or nil if they are from no followed branch.
func tipOf(p *state.Provenance) *state.Tip {
	if p == nil || p.Branch == "" {
		return nil
	}
	return &state.Tip{Source: p.Source, Commit: p.Commit}
}

// noteOfSameSpec returns the note for files that have the applied spec, or nil if they tell nothing new.
func noteOfSameSpec(st state.State, a planner.Approval) *state.NoteCommit {
	note, variables := noteOfCommit(st, a), variablesOf(st, a)
	head, ok := st.RevisionByNumber(st.Head(a.Tenant()))
	if ok && a.Spec != nil && variables != head.Provenance.OrNone().Variables {
		note = cmp.Or(note, &state.NoteCommit{Tenant: a.Tenant(), Base: head.Number})
		note.Variables = &variables
	}
	return note
}

// noteOfCommit is noteOfSameSpec for the commit alone. Without it, a commit and its revert could leave no trace, and a
// late job of the first would pass for the newest.
func noteOfCommit(st state.State, a planner.Approval) *state.NoteCommit {
	p := provenanceOf(st, a)
	head, ok := st.RevisionByNumber(st.Head(a.Tenant()))
	if !ok || p == nil || a.Spec == nil || p.Partial || p.Older && !p.Rewritten {
		return nil
	}
	was := head.NewestProvenance()
	if p.Source == "" {
		if p.Commit == "" || strings.HasSuffix(p.Commit, "-edited") {
			return nil
		}
		p.Source, p.Branch = was.Source, was.Branch // It still has this spec.
	}
	note := &state.NoteCommit{Tenant: a.Tenant(), Base: head.Number, Tip: newTip(head, provenanceOf(st, a))}
	if p.Commit != was.Commit || p.Source != was.Source || was.Partial || p.Rewritten {
		note.Latest, p.Variables = p, ""
	} else if note.Tip == nil {
		return nil
	}
	return note
}

// noteOfPendingPlan returns the note for files that wait for approval, or nil. A rewritten branch counts only once it
// is approved.
func noteOfPendingPlan(st state.State, a planner.Approval) *state.NoteCommit {
	p := provenanceOf(st, a)
	head, ok := st.RevisionByNumber(st.Head(a.Tenant()))
	if !ok || p == nil || p.Rewritten || newTip(head, p) == nil {
		return nil
	}
	return &state.NoteCommit{Tenant: a.Tenant(), Base: head.Number, Tip: tipOf(p)}
}

// newTip is tipOf, but nil if the revision has that tip already.
func newTip(head *state.Revision, p *state.Provenance) *state.Tip {
	if tip := tipOf(p); tip != nil && (head.Tip == nil || *head.Tip != *tip) {
		return tip
	}
	return nil
}

// commitNote commits a note, which may be nil. It is no error if another revision has come into force meanwhile.
func (c *Controller) commitNote(ctx context.Context, note *state.NoteCommit) error {
	if note == nil {
		return nil
	}
	err := commit.One(ctx, c.rec, state.Command{NoteCommit: note})
	if refused := commit.RefusalOf(err); refused != nil && refused.Code == state.Stale {
		return nil
	}
	return err
}

// withdrawSuperseded withdraws the pending operations that a new commit makes obsolete, although its plan will wait for
// approval. Otherwise a rollout would go on while its revert waits. A refusal means that one has begun.
func (c *Controller) withdrawSuperseded(ctx context.Context, p *plannedOffer, operations []string) error {
	err := commit.One(ctx, c.rec, state.Command{Cancel: &state.Cancel{
		Operations: operations, By: p.By,
		Reason: fmt.Sprintf("%s by commit %.12s", state.CancelledByHand, p.Commit),
	}})
	if commit.RefusalOf(err) != nil {
		return nil
	}
	return err
}
