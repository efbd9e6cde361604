package apply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/planning"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/specdir"
	"github.com/novaplan/novaplan/planner/plan"
)

// loadForRebuild loads the folder for a rebuild. It returns nil for other commands, with -as-applied, and if dir has no
// spec. An applied folder is loaded too, because the file or the checksum list of an image may have changed.
func loadForRebuild(
	ctx context.Context, c *cli.Context, dir string, opts *Options, command string,
) (*planning.Proposal, error) {
	if command != "rebuild" || opts.AsApplied || !specdir.HasSpec(dir) ||
		opts.Locate(c, dir, command).IsOtherStack(ctx) {
		return nil, nil
	}
	p, err := planning.Load(ctx, c, dir, &opts.Source, command)
	if err != nil {
		c.Notef("A rebuild configures its guest from the spec files. To go by the spec that was " +
			"applied last instead: -as-applied.")
		return nil, err
	}
	return p, nil
}

// printRebuildSource prints, before the question, which spec the new disks are built from.
func printRebuildSource(c *cli.Context, p *planning.Proposal) {
	if p.Folder != nil {
		c.Notef("New disks and config drives are built from the files here. Any " +
			"other change in them waits for `novaplan apply`.")
	} else {
		c.Notef("New disks and config drives are built from the spec that was applied last: revision %d.", p.Plan.Base)
	}
}

// checkAgainstFiles refuses a one-off event that the applied spec allows but the unapplied files do not. Either the
// next apply would undo the event, or the user has just forbidden it. A recorded stop overrules the files.
func checkAgainstFiles(ctx context.Context, c *cli.Context, p *planning.Proposal, opts *Options) error {
	if opts.AsApplied || p.Folder != nil || p.Plan.Empty() || slices.ContainsFunc(opts.Asks, isRecorded) ||
		!opts.NeedsFiles(ctx, c, p.Location.Dir, "plan") {
		return nil
	}
	current, err := loadCurrentFiles(ctx, c, p, opts)
	if err != nil {
		return cmp.Or(ctx.Err(), goOnWithoutFiles(c, opts, err))
	}
	current.Request.Options = p.Request.Options
	current.Request.Options.Asks = pinDestinations(p.Request.Options.Asks, p.Plan)
	planned, err := p.Session.Plan(ctx, current.Request)
	if err != nil {
		return err
	}
	for i := range p.Plan.Changes {
		address := p.Plan.Changes[i].Address
		if slices.ContainsFunc(planned.Changes, func(ch wire.Change) bool {
			return ch.Address == address && !ch.IsBlockEdit()
		}) {
			continue
		}
		if reason := findObjection(planned, address); reason != "" {
			return &wire.Error{
				Code:    wire.CodeRefused,
				Message: "the files here forbid it, though they were not applied yet: " + reason,
				Detail: []string{
					"`novaplan apply` first, or take the change back. -as-applied goes by the spec that was " +
						"applied last.",
				},
			}
		}
	}
	for _, m := range planned.Warnings {
		if m.Code == plan.CodeUnapplied {
			c.Notef("This goes by the spec that was applied last: %s. See `novaplan plan`.", m.Summary)
		}
	}
	return nil
}

// loadCurrentFiles returns a proposal for the files in the folder, or the reason why they are unusable.
func loadCurrentFiles(
	ctx context.Context, c *cli.Context, p *planning.Proposal, opts *Options,
) (*planning.Proposal, error) {
	result, files, err := opts.EvaluateInChild(ctx, c, p.Location.Dir) // This process has a record open.
	if err != nil {
		return nil, err
	}
	if files == nil {
		return nil, errors.New(result.FirstError())
	}
	return p.WithSpec(ctx, c, files)
}

// goOnWithoutFiles decides about an event when it is unknown whether the files forbid it. Mistakes in them must not
// prevent an urgent reboot, but no disk is replaced without a question.
func goOnWithoutFiles(c *cli.Context, opts *Options, cause error) error {
	if opts.AutoApprove && slices.ContainsFunc(opts.Asks, func(ask wire.Ask) bool {
		return ask.Action == string(plan.AskRestore) || ask.Action == string(plan.AskRevert)
	}) {
		return &wire.Error{
			Code:    wire.CodeRefused,
			Message: "the files here can't be read, so it is unknown whether they protect these disks: " + cause.Error(),
			Detail: []string{
				"Nothing was changed. Mend that, or add -as-applied to go by the spec that was applied last.",
			},
		}
	}
	c.Notef("The files here have mistakes, so this goes by the spec that was applied last, whatever they forbid:\n  %v",
		cause)
	return nil
}

// pinDestinations returns the asks with each migration fixed to the host that the plan chose.
func pinDestinations(asks []wire.Ask, plan *wire.Plan) []wire.Ask {
	var out []wire.Ask
	for _, ask := range asks {
		if ask.Action != "migrate" {
			out = append(out, ask)
			continue
		}
		for i := range plan.Changes {
			if ch := &plan.Changes[i]; ch.To != "" && askCovers(ch.Address, ask) {
				one := ask
				one.Instance, one.Host = ch.Address, ch.To
				out = append(out, one)
			}
		}
	}
	return out
}

// findObjection returns the plan's reason for not acting on an instance, or "". A missing block is no objection to a
// one-off event.
func findObjection(plan *wire.Plan, address string) string {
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

// hintUnapplied prints a hint if a blocked one-off event would be allowed once the files are applied. It prints nothing
// if the files are missing or unusable.
func hintUnapplied(ctx context.Context, c *cli.Context, p *planning.Proposal, opts *Options) {
	if p.Plan == nil || !p.Plan.Blocked() || p.Location.IsOtherStack(ctx) {
		return
	}
	if again, err := p.Session.Plan(ctx, p.Request); err != nil || !again.Blocked() {
		return // The obstacle is gone by now.
	}
	current, err := loadCurrentFiles(ctx, c, p, opts)
	if err != nil {
		return
	}
	current.Request.Options = p.Request.Options
	if plan, err := p.Session.Plan(ctx, current.Request); err == nil && !plan.Blocked() {
		c.Notef("This goes by the spec that was applied last. By what the files say now it can be done: " +
			"`novaplan apply` first.")
	}
}
