package main

import "context"

// tellUnapplied says, when a one-off event was refused, that it wouldn't be by what the folder says now: such events go
// by the spec in force. A folder that can't be read, or has none, says nothing.
func (c *cli) tellUnapplied(ctx context.Context, p *planned) {
	if p.plan == nil || !p.plan.Blocked() {
		return
	}
	// a record is open in this process
	_, files, err := new(loader).evaluateApart(ctx, c, p.place.dir)
	if err != nil || files == nil {
		return
	}
	now, err := p.withSpec(ctx, c, files)
	if err != nil {
		return
	}
	now.request.Options = p.request.Options
	if plan, err := p.session.Plan(ctx, now.request); err == nil && !plan.Blocked() {
		c.note("This goes by the spec that was applied last. By what the files say now it can be done: " +
			"novaplan apply first.")
	}
}
