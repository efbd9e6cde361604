package specdir

import (
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/planner/plan"
)

// Standing says how a checkout stands to the revisions of its stack. Each field is a clause, or empty.
type Standing struct {
	Behind     string // it lacks a commit that is in force
	Unsure     string // it is unknown whether it does
	Defaulted  string // it lacks variables of the revision in force, and the plan may do harm because of that
	Rewritten  string // its followed branch has lost the commit that was last taken from it
	Overridden string // its followed branch has no new commit since a revision was applied from elsewhere
}

// Objections returns the reasons why a watcher must not apply any part of a plan without approval.
func (s Standing) Objections(e Effect) []string {
	switch {
	case s.Rewritten != "":
		return []string{s.Rewritten}
	case s.Overridden != "" && e != NoEffect:
		return []string{s.Overridden}
	case s.Behind != "" && e == Destroys:
		return []string{s.Behind}
	case s.Unsure != "" && e == Destroys:
		return []string{s.Unsure}
	case s.Defaulted != "":
		return []string{s.Defaulted}
	}
	return nil
}

// Effect is the gravest thing that a plan does.
type Effect int

// The effects.
const (
	NoEffect Effect = iota
	Changes
	Destroys // it ends a guest, or gives up a disk or a snapshot
)

// EffectOf returns the effect of a plan's action.
func EffectOf(action plan.ChangeAction) Effect {
	switch action {
	case plan.ActContinue:
		return NoEffect
	case plan.ActTerminate, plan.ActForget, plan.ActRebuild, plan.ActRebuildElsewhere,
		plan.ActDeleteVolume, plan.ActDiscard:
		return Destroys
	}
	return Changes
}

// Lineage returns the revision with a number, followed by the earlier ones of its stack. kept has the oldest first.
func Lineage(kept []wire.Revision, number uint64) (lineage []wire.Revision) {
	for _, rev := range slices.Backward(kept) {
		if rev.Number == number {
			lineage, number = append(lineage, rev), rev.Base
		}
	}
	return lineage
}

// Review compares the checkout with a lineage that begins with the revision in force, and sets Older and Rewritten.
func (c *Checkout) Review(lineage []wire.Revision) (s Standing) {
	c.Older, c.Rewritten = false, false
	switch {
	case len(lineage) == 0:
		return s
	case hashOf(c.Commit) == "" && c.trouble != "":
		return Standing{Unsure: "it is unknown whether these files are older than the applied ones, because " + c.trouble}
	case hashOf(c.Commit) == "":
		return reviewWithoutCommit(lineage)
	}
	for i, rev := range lineage {
		if hashOf(rev.Commit) == "" {
			continue
		}
		// After a partial apply, most of the revision before is still in force.
		if c.compare(lineage[i:], &s); s.Behind != "" || !rev.Provenance.OrNone().Partial {
			break
		}
	}
	head := lineage[0]
	if head.Tip == nil || head.Tip.Source != c.Source {
		return s
	}
	switch r := c.relate(wire.Provenance{Commit: head.Tip.Commit}); {
	case r == same && head.Provenance.OrNone().Over != "" && head.Latest.OrNone().Source == "":
		s.Overridden = fmt.Sprintf("revision %d was applied by %s from elsewhere, and the branch has no commit since",
			head.Number, head.By)
	case r != same && r != newer:
		c.Rewritten = true
		s.Rewritten = fmt.Sprintf("branch %s was force-pushed: it ends in %s, and no longer has commit %s",
			c.Branch, NameCommit(c.Provenance), ShortCommit(head.Tip.Commit))
	}
	return s
}

// reviewWithoutCommit is Review for files that are no checkout. They are in doubt as long as a commit is in force.
func reviewWithoutCommit(lineage []wire.Revision) Standing {
	for _, rev := range lineage {
		if hashOf(rev.Commit) != "" {
			return Standing{Unsure: fmt.Sprintf("these files have no git commit, so it is unknown whether they "+
				"contain %s, which is applied as revision %d", NameCommit(provenanceOf(rev)), rev.Number)}
		}
		if !rev.Provenance.OrNone().Partial {
			break
		}
	}
	return Standing{}
}

// compare sets Behind or Unsure if the checkout is not known to contain the commit of the first revision.
func (c *Checkout) compare(lineage []wire.Revision, s *Standing) {
	theirs := provenanceOf(lineage[0])
	r := c.relate(theirs)
	if latest := lineage[0].Latest; latest != nil {
		// A side branch that merely had the same spec need not be merged.
		l := c.relate(*latest)
		if l != lacking && (l != unknown || r == unknown || c.Committed.Before(latest.Committed)) {
			theirs, r = *latest, l
		}
	}
	ours := "commit " + ShortCommit(c.Commit)
	inForce := fmt.Sprintf("%s, which is applied as revision %d", NameCommit(theirs), lineage[0].Number)
	switch {
	case r == same, r == newer:
	case r == older:
		s.Behind, c.Older = ours+" is older than "+inForce, true
	case r == lacking:
		s.Behind = ours + " is behind or has diverged: it doesn't contain " + inForce
	case c.wasApplied(lineage[1:]):
		s.Behind, c.Older = ours+" seems older: it was applied before "+inForce, true
	case !c.Committed.IsZero() && c.Committed.Before(theirs.Committed):
		s.Behind, c.Older = ours+" seems older: it is dated before "+inForce, true
	case c.trouble != "":
		s.Unsure = "it is unknown whether " + ours + " contains " + inForce + ", because " + c.trouble
	default:
		s.Unsure = "this clone has too little history to tell whether " + ours + " contains " + inForce
	}
}

// Doubt returns the warning for Standing.Unsure.
func (c *Checkout) Doubt(s Standing) wire.Message {
	m := wire.Message{Code: wire.CodeUnknownCommit, Summary: s.Unsure}
	switch {
	case c.trouble != "":
		m.Detail = []string{"They may take back later changes. Mend that, so that git log works here for this user."}
	case c.Commit == "":
		m.Detail = []string{"If they don't, they take back later changes. Use a git checkout to know."}
	default:
		m.Code = wire.CodeShallowClone
		m.Detail = []string{"If it doesn't, these files take back later changes. Run git fetch --unshallow to know."}
	}
	return m
}

// IsUnreadable reports whether git fails on the checkout.
func (c *Checkout) IsUnreadable() bool { return c.trouble != "" }

// wasApplied reports whether one of the revisions had the checkout's commit, or a descendant of it.
func (c *Checkout) wasApplied(revisions []wire.Revision) bool {
	hash := hashOf(c.Commit)
	return slices.ContainsFunc(revisions, func(rev wire.Revision) bool {
		return hashOf(rev.Commit) == hash || (&Checkout{Provenance: provenanceOf(rev)}).hasAncestor(hash)
	})
}

// Supersedes reports whether the checkout is known to contain all that the first revision of a lineage had, so that
// whatever it takes back is meant. A commit that was applied before doesn't, or it would undo its own rollback.
func (c *Checkout) Supersedes(lineage []wire.Revision) bool {
	return len(lineage) > 0 && !strings.HasSuffix(lineage[0].Commit, editedSuffix) &&
		c.relate(provenanceOf(lineage[0])) == newer && !c.wasApplied(lineage[1:])
}

// provenanceOf also serves for revisions that have only a commit.
func provenanceOf(rev wire.Revision) wire.Provenance {
	p := rev.Provenance.OrNone()
	p.Commit = rev.Commit
	return p
}

// NameCommit returns the short hash of a commit and the beginning of its subject, in quotes.
func NameCommit(p wire.Provenance) string {
	if p.Subject == "" {
		return ShortCommit(p.Commit)
	}
	return fmt.Sprintf("%s (%.60q)", ShortCommit(p.Commit), render.WithoutAdvice(p.Subject))
}
