package state

import (
	"cmp"
	"time"
)

// Provenance says where the files of a spec came from.
type Provenance struct {
	Commit    string    `json:"commit,omitempty"` // like Revision.Commit
	Subject   string    `json:"subject,omitempty"`
	Author    string    `json:"author,omitempty"`
	Committed time.Time `json:"committed,omitzero"`
	// Ancestors has the abbreviated hashes of the nearest ancestors, with spaces between them. A shallow clone looks
	// for itself there.
	Ancestors string `json:"ancestors,omitempty"`
	// Source names the followed repository or spec_dir that supplied the files. Branch is set for a repository.
	Source string `json:"source,omitempty"`
	Branch string `json:"branch,omitempty"`
	// Over names the source that the stack followed when these files were applied from elsewhere.
	Over      string `json:"over,omitempty"`
	Partial   bool   `json:"partial,omitempty"`   // only some blocks were taken from the files
	Older     bool   `json:"older,omitempty"`     // a later commit was in force
	Rewritten bool   `json:"rewritten,omitempty"` // the branch had lost the commit that was last taken from it
	// Variables has a line for each variable whose value came from outside the files: its name, a tab, and where it was
	// given. It never has a value. It is kept only in Revision.Provenance.
	Variables string `json:"variables,omitempty"`
}

// OrNone returns the provenance, which is empty if p is nil.
func (p *Provenance) OrNone() Provenance { return *cmp.Or(p, &Provenance{}) }

// Tip is the newest commit that was taken from a followed branch, whether or not it came into force. A branch that
// doesn't contain it any more was rewritten.
type Tip struct {
	Source string `json:"source"`
	Commit string `json:"commit"`
}

// NoteCommit sets Latest and Tip of a stack's revision in force, unless they are nil. It adds no event.
type NoteCommit struct {
	Tenant string      `json:"tenant,omitempty"`
	Base   uint64      `json:"base"` // the revision in force
	Latest *Provenance `json:"latest,omitempty"`
	Tip    *Tip        `json:"tip,omitempty"`
	// Variables replaces those of the revision's provenance, unless it is nil.
	Variables *string `json:"variables,omitempty"`
}

func (t *transition) noteCommit(c *NoteCommit) *Refusal {
	if refused := t.requireLevel(levelRealSize); refused != nil {
		return refused
	}
	head, ok := t.RevisionByNumber(t.Head(c.Tenant))
	if !ok || head.Number != c.Base {
		return refuse(Stale, "revision %d is not the applied one", c.Base)
	}
	next := *head
	next.Latest, next.Tip = cmp.Or(c.Latest, head.Latest), cmp.Or(c.Tip, head.Tip)
	if c.Variables != nil {
		if refused := t.requireLevel(levelDrift); refused != nil {
			return refused
		}
		next.Provenance = new(head.Provenance.OrNone())
		next.Provenance.Variables = *c.Variables
	}
	t.Revisions = t.Revisions.With(revisionKey(next.Number), &next)
	return nil
}

// NewestProvenance returns that of the last files that were found to have the revision's spec.
func (r *Revision) NewestProvenance() Provenance { return cmp.Or(r.Latest, r.Provenance).OrNone() }

// Overrides names the followed source that the revision was applied over, unless that has come to have the same spec.
func (r *Revision) Overrides() string {
	if r.Latest.OrNone().Source != "" {
		return ""
	}
	return r.Provenance.OrNone().Over
}
