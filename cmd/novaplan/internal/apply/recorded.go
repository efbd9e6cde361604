package apply

import (
	"context"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/planning"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/secrets"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/reconcile"
)

// Recorded plans and applies a spec that the record holds: an older revision or a pending plan, as selected by
// from, or else the applied spec with the one-off events in opts.
func Recorded(ctx context.Context, c *cli.Context, dir string, from wire.From, opts *Options, command string) error {
	p, err := loadForRebuild(ctx, c, dir, opts, command)
	if err != nil {
		return err
	}
	if p == nil {
		p = &planning.Proposal{Location: opts.Locate(c, dir, command)}
	}
	p.Session, err = connect.OpenShared(ctx, p.Location,
		reconcile.Options{Parallelism: opts.Parallelism})
	if err != nil {
		return err
	}
	defer p.Session.Close()
	if err := opts.qualifyAsks(p.Session); err != nil {
		return err
	}
	if err := checkOwnRevision(ctx, p.Session, from.Revision); err != nil {
		return err
	}
	if worker := p.Session.Executor(); worker != "" && opts.ParallelismSet {
		WarnParallelism(c, worker)
	}
	if err := planRecorded(ctx, c, p, from, opts, command); err != nil {
		return err
	}
	if command == "rebuild" && !opts.JSON {
		printRebuildSource(c, p)
	}
	p.Folder = nil // Suppress the outputs, which cover more than this event.
	if opts.Message == "" && from.Revision > 0 {
		opts.Message = fmt.Sprintf("rollback to revision %d", from.Revision)
	}
	a := &applier{c: c, p: p, opts: opts, command: command}
	if err := a.run(ctx); err != nil {
		if len(opts.Asks) > 0 {
			hintUnapplied(ctx, c, p, opts)
		}
		return err
	}
	if from.Revision > 0 && !p.Plan.Empty() {
		c.Notef("\nThe files of the spec were not changed. Put them back too: " +
			"the next apply of the folder would undo " +
			"the rollback.")
	}
	return nil
}

// checkOwnRevision refuses to roll back to a revision of another stack, whose number is easily mistyped.
func checkOwnRevision(ctx context.Context, s *connect.Session, number uint64) error {
	if number == 0 || s.Stack == "" {
		return nil
	}
	kept, err := s.Revisions(ctx)
	if err != nil {
		return err
	}
	if at := slices.IndexFunc(kept.Revisions, func(r wire.Revision) bool { return r.Number == number }); at >= 0 {
		if kept.Revisions[at].Owner == wire.OwnerAPI {
			return fmt.Errorf("revision %d gave stack %s to API clients: it has no spec to return to", number, s.Stack)
		}
		return nil
	}
	return &wire.Error{
		Code: wire.CodeNotFound, Message: fmt.Sprintf("stack %s has no revision %d", s.Stack, number),
		Detail: []string{"`novaplan history` lists those that are kept. The numbers between them are other stacks'."},
	}
}

// planRecorded obtains the plan for Recorded: from the files for a rebuild that has them, and otherwise from the
// record.
func planRecorded(
	ctx context.Context, c *cli.Context, p *planning.Proposal, from wire.From, opts *Options, command string,
) error {
	if p.Folder != nil {
		return p.PlanAndCheck(ctx, c, opts.ToWire(), secrets.ForApply)
	}
	var err error
	p.Request = wire.PlanRequest{From: from, Options: opts.ToWire()}
	p.Request.Options.Fresh, err = planning.ResolveFresh(ctx, p.Session, opts.Fresh)
	if err != nil {
		return err
	}
	p.Plan, err = p.Session.Plan(ctx, p.Request)
	if err != nil || len(opts.Asks) == 0 || command == "rebuild" {
		return err
	}
	return checkAgainstFiles(ctx, c, p, opts)
}

// irreversibleChanges describes the changes of a plan that no later plan can undo.
func irreversibleChanges(p *wire.Plan) []string {
	var lines []string
	for _, ch := range p.Changes {
		switch {
		case ch.Action == "terminate":
			lines = append(lines,
				fmt.Sprintf("%s is terminated: its disks are in the trash for a while, then they are gone", ch.Address))
		case ch.Anew:
			lines = append(lines,
				fmt.Sprintf("%s is made anew: the data on its earlier disks doesn't come back", ch.Address))
		}
	}
	const most = 20
	return phrase.Abridge(lines, most, "... and so are %d more")
}
