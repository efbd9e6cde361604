package main

import "context"

// tellUnapplied says, when a one-off event was refused, that it wouldn't be by what the folder says now: such events go
// by the spec in force. A folder that can't be read, or has none, says nothing.
func (c *cli) tellUnapplied(ctx context.Context, p *planned) {
	if p.plan == nil || !p.plan.Blocked() {
		return
	}
	// a record is open in this process
	_, files, err := (&specFlags{}).evaluateApart(ctx, c, p.place.dir, defaultEvaluation)
	if err != nil || files == nil {
		return
	}
	now := &planned{session: p.session, spec: files, place: p.place}
	if now.place.simulate {
		now.place.rewire(now.spec)
	}
	if c.contents().identifyAll(ctx, now.spec, now.place.simulate) != nil {
		return
	}
	if err := now.send(ctx, keyToLook); err != nil {
		return
	}
	now.request.Options = p.request.Options
	if plan, err := p.session.Plan(ctx, now.request); err == nil && !plan.Blocked() {
		c.note("This goes by the spec that was applied last. By what the files say now it can be done: " +
			"novaplan apply first.")
	}
}
