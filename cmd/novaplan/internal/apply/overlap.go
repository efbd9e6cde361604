package apply

import (
	"context"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/specdir"
)

// obtainApproval asks the user if the plan needs that. If an unattended apply overlaps with another one, it instead has
// the controller check that the other's changes are not reverted.
func (a *applier) obtainApproval(ctx context.Context) error {
	plan, request := a.p.Plan, a.p.Request
	a.unattended = nil
	if err := a.checkStanding(); err != nil {
		return err
	}
	NoteOverride(ctx, a.c, a.p)
	if asked, err := a.obtainWord(ctx); asked {
		return err
	}
	switch {
	case a.opts.hasEdits() && !a.opts.AutoApprove,
		a.opts.Purge, !plan.Empty() && !a.opts.AutoApprove && !a.p.Saved && !a.opts.isImplicitlyApproved(plan):
		return a.confirm(ctx)
	case a.p.Saved, a.opts.confirmed, a.p.Session.Local != nil:
		return nil
	case request.Spec == nil && request.From == (wire.From{}): // The applied spec does not change.
		return nil
	}
	others, err := a.overlappingRevisions(ctx)
	switch {
	case err != nil, len(others) == 0:
		return err
	case !a.opts.AutoApprove: // Even a plan without changes replaces the spec.
		return a.c.Confirm(ctx, "\n%s", "Somebody else applied at the same time. Apply these files instead?")
	}
	a.unattended = &wire.Unattended{Simultaneous: others}
	return nil
}

// hasOverlapped reports whether another apply is known to have overlapped with this command.
func (a *applier) hasOverlapped(ctx context.Context) bool {
	if a.p.Session.Local != nil { // This command has locked the record.
		return false
	}
	others, _ := a.overlappingRevisions(ctx) // The answer only adds a hint.
	return len(others) > 0
}

// overlappingRevisions returns the revisions whose applies had not ended when this command started, unless it
// supersedes them. It compares durations rather than times, because the server has its own clock.
func (a *applier) overlappingRevisions(ctx context.Context) ([]uint64, error) {
	running := time.Since(a.c.Started).Milliseconds()
	kept, err := a.p.Session.Revisions(ctx)
	if err != nil {
		return nil, err
	}
	var found []uint64
	for _, rev := range kept.Revisions {
		if rev.Number > a.p.Plan.Base {
			break // The plan is stale; the next attempt checks the newer revisions.
		}
		overlaps := rev.Number > a.firstBase || rev.EndedAgo != nil && *rev.EndedAgo <= running
		if overlaps && !slices.Contains(a.c.Applied, rev.Number) && !a.supersedes(kept.Revisions, rev.Number) {
			found = append(found, rev.Number)
		}
	}
	return found, nil
}

// supersedes reports whether this apply was made in the knowledge of a revision: it has a later commit, or it is a
// rollback or an approval that began with the revision in the history.
func (a *applier) supersedes(kept []wire.Revision, number uint64) bool {
	if a.p.Request.From != (wire.From{}) {
		return number <= a.firstBase
	}
	return a.p.Checkout != nil && a.p.Checkout.Supersedes(specdir.Lineage(kept, number))
}
