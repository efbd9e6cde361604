package apply

import (
	"context"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

// obtainApproval gets a person's yes where the plan needs one. Where nobody is to be asked and somebody else has
// applied while this command ran, it has the controller check that nothing of theirs is taken back.
func (a *applier) obtainApproval(ctx context.Context) error {
	plan, request := a.p.Plan, a.p.Request
	a.unattended = nil
	switch {
	case a.opts.Purge, !plan.Empty() && !a.opts.AutoApprove && !a.p.Saved && !a.opts.isImplicitlyApproved(plan):
		return a.confirm(ctx)
	case a.p.Saved, a.opts.confirmed, a.p.Session.Local != nil:
		return nil
	case request.Spec == nil && request.From == (wire.From{}): // the spec in force stays
		return nil
	}
	others, err := a.overlappingRevisions(ctx)
	switch {
	case err != nil, len(others) == 0:
		return err
	case !a.opts.AutoApprove: // a plan without changes still replaces the spec
		return a.c.Confirm(ctx, "\n%s", "Somebody else applied at the same time. Put these files in force instead?")
	}
	a.unattended = &wire.Unattended{Simultaneous: others}
	return nil
}

// overlappingRevisions returns the revisions whose applies hadn't ended when this command began. Durations are
// compared, not times: the server's clock is another one.
func (a *applier) overlappingRevisions(ctx context.Context) ([]uint64, error) {
	running := time.Since(a.c.Started).Milliseconds()
	kept, err := a.p.Session.Revisions(ctx)
	if err != nil {
		return nil, err
	}
	var found []uint64
	for _, rev := range kept.Revisions {
		if rev.Number > a.p.Plan.Base {
			break // the plan is stale, and the next one is looked at
		}
		if rev.Number > a.firstBase || rev.EndedAgo != nil && *rev.EndedAgo <= running {
			found = append(found, rev.Number)
		}
	}
	return found, nil
}
