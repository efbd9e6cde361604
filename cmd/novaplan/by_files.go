package main

import (
	"context"
	"fmt"
	"os"
	"slices"

	"github.com/novaplan/novaplan/cluster/api"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/planner"
)

// A one-off event is about the fleet as it was applied. A rebuild is the exception: its new disk is told what the files
// say, as the plan advises. What the files forbid isn't done either, applied or not, unless somebody says -as-applied.

// hasFiles reports whether a folder has files of a spec.
func hasFiles(dir string) bool {
	files, err := os.ReadDir(dir)
	return err == nil && slices.ContainsFunc(files, func(f os.DirEntry) bool {
		return !f.IsDir() && isSpecFile(f.Name())
	})
}

// byFiles loads the folder that a rebuild goes by; nil when there is none here, or it isn't to count.
func (c *cli) byFiles(ctx context.Context, dir string, flags *applyFlags, command string) (*planned, error) {
	if command != "rebuild" || flags.applied || !hasFiles(dir) {
		return nil, nil
	}
	p, err := c.prepare(ctx, dir, &flags.specFlags, command)
	if err != nil {
		c.note("A rebuild tells its guest what the files say. To go by the spec that was applied last instead: " +
			"-as-applied.")
		return nil, err
	}
	return p, nil
}

// rebuildFrom says before anybody is asked whose word the new disks get.
func (c *cli) rebuildFrom(ctx context.Context, p *planned, flags *applyFlags) error {
	if flags.json {
		return nil
	}
	if p.folder != nil {
		c.note("New disks are built, and their guests told, as the files here say. " +
			"Whatever else is different in them waits for novaplan apply.")
		return nil
	}
	s, err := p.session.Status(ctx, wire.StatusRequest{})
	if err == nil {
		c.note("New disks are built, and their guests told, as it was applied last: revision %d.", s.Revision)
	}
	return err
}

// agree refuses a one-off event that the files here don't allow, though the spec that was applied last does: the next
// apply would undo it, or it is exactly what somebody has just forbidden.
func (c *cli) agree(ctx context.Context, p *planned, flags *applyFlags) error {
	if flags.applied || p.folder != nil || p.plan.Empty() || !hasFiles(p.place.dir) {
		return nil
	}
	now := c.filesNow(ctx, p, flags)
	if now == nil {
		return nil
	}
	now.request.Options = p.request.Options
	now.request.Options.Asks = placed(p.request.Options.Asks, p.plan)
	plan, err := p.session.Plan(ctx, now.request)
	if err != nil {
		return err
	}
	for i := range p.plan.Changes {
		address := p.plan.Changes[i].Address
		if slices.ContainsFunc(plan.Changes, func(ch wire.Change) bool { return ch.Address == address }) {
			continue
		}
		if why := against(plan, address); why != "" {
			return &wire.Error{
				Code:    api.CodeRefused,
				Message: "the files here are against it, though they were not applied yet: " + why,
				Detail: []string{
					"novaplan apply first, or take the change back. -as-applied goes by the spec that was " +
						"applied last.",
				},
			}
		}
	}
	for _, m := range plan.Warnings {
		if m.Code == planner.CodeUnapplied {
			c.note("This goes by the spec that was applied last: %s. See novaplan plan.", m.Summary)
		}
	}
	return nil
}

// filesNow is what the files here say, of the same fleet; nil when they can't be read. Nobody in need of a reboot has
// to mend them first.
func (c *cli) filesNow(ctx context.Context, p *planned, flags *applyFlags) *planned {
	_, files, err := flags.evaluateApart(ctx, c, p.place.dir) // a record is open in this process
	if err != nil || files == nil {
		c.note("The files here have mistakes (novaplan validate shows them): " +
			"this goes by the spec that was applied last.")
		return nil
	}
	now, err := p.withSpec(ctx, c, files)
	if err != nil {
		return nil // a folder of another fleet
	}
	return now
}

// placed returns what was asked for, with migrations to where the plan takes them.
func placed(asks []wire.Ask, plan *wire.Plan) []wire.Ask {
	var out []wire.Ask
	for _, ask := range asks {
		if ask.Action != "migrate" {
			out = append(out, ask)
			continue
		}
		for i := range plan.Changes {
			if ch := &plan.Changes[i]; ch.To != "" && ofAsk(ch.Address, ask) {
				one := ask
				one.Instance, one.Host = ch.Address, ch.To
				out = append(out, one)
			}
		}
	}
	return out
}

// against says what a plan has against something being done to an instance, "" for nothing. That its block is gone
// doesn't matter to a one-off event.
func against(plan *wire.Plan, address string) string {
	for _, m := range plan.Errors {
		if m.Address == address && m.Code != "no-instance" {
			return m.Summary
		}
	}
	for _, u := range plan.Unplaced {
		switch {
		case u.Address != address:
		case u.Placement != nil && u.Placement.Nearest != nil:
			return fmt.Sprintf("%s can't be on %s: %s", address, u.Placement.Nearest.Name, u.Placement.Nearest.Message)
		default:
			return fmt.Sprintf("%s %s", address, u.Reason.Message)
		}
	}
	return ""
}

// warnParallelism says that a number of operations at once has no effect where another process does the work.
func (c *cli) warnParallelism(worker string) {
	c.note("Warning: -parallelism has no effect here: %s does the work, as many operations at once as the spec's "+
		"migration and update blocks allow", worker)
}

// workerOf names who carries out what is approved in a session, "" for this process.
func (s *session) workerOf() string {
	switch {
	case s.local != nil:
		return ""
	case s.remote:
		return "the server"
	}
	return "novaplan " + s.identity.Command
}
