package main

import (
	"context"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

// agree gets a person's yes where the plan needs one. Where nobody is to be asked and somebody else has applied
// while this command ran, it has the controller check that nothing of theirs is taken back.
func (a *applying) agree(ctx context.Context) error {
	plan, request := a.p.plan, a.p.request
	a.unattended = nil
	switch {
	case a.flags.purges, !plan.Empty() && !a.flags.approve && !a.p.saved && !a.flags.meant(plan):
		return a.ask(ctx)
	case a.p.saved, a.flags.agreed, a.p.session.local != nil:
		return nil
	case request.Spec == nil && request.From == (wire.From{}): // the spec in force stays
		return nil
	}
	others, err := a.simultaneous(ctx)
	switch {
	case err != nil, len(others) == 0:
		return err
	case !a.flags.approve: // a plan without changes still replaces the spec
		return a.c.confirm(ctx, "\n%s", "Somebody else applied at the same time. Put these files in force instead?")
	}
	a.unattended = &wire.Unattended{Simultaneous: others}
	return nil
}

// simultaneous returns the revisions whose applies hadn't ended when this command began. Durations are
// compared, not times: the server's clock is another one.
func (a *applying) simultaneous(ctx context.Context) ([]uint64, error) {
	running := time.Since(a.c.began).Milliseconds()
	kept, err := a.p.session.Revisions(ctx)
	if err != nil {
		return nil, err
	}
	var found []uint64
	for _, rev := range kept.Revisions {
		if rev.Number > a.p.plan.Base {
			break // the plan is stale, and the next one is looked at
		}
		if rev.Number > a.firstBase || rev.EndedAgo != nil && *rev.EndedAgo <= running {
			found = append(found, rev.Number)
		}
	}
	return found, nil
}
