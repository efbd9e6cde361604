package main

import (
	"context"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/reconcile"
)

// addRevisit adds the flags of apply that make sense without a spec.
func addRevisit(cmd *cobra.Command, f *applyFlags) {
	addSimulationFlag(cmd.Flags(), &f.simulate)
	cmd.Flags().BoolVar(&f.partial, "allow-partial", false,
		"do what can be done, also of a drain, without asking because of the rest")
	addOutputFlags(cmd, &f.planFlags)
	addApprovalFlags(cmd, f)
}

func revisionNumber(cmd *cobra.Command, text string) (uint64, error) {
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil || n == 0 {
		return 0, usage(cmd, fmt.Sprintf("%s is no number of a revision; novaplan history lists them", text))
	}
	return n, nil
}

// revisit plans and applies a spec that the record has.
func (c *cli) revisit(cmd *cobra.Command, dir string, from wire.From, flags *applyFlags, command string) error {
	if err := checkPlanFlags(cmd, &flags.planFlags); err != nil {
		return err
	}
	if flags.json && !flags.approve {
		return usage(cmd, "-json can't ask: it needs -auto-approve")
	}
	flags.parallelSet = cmd.Flags().Changed("parallelism")
	return c.applyRecorded(cmd.Context(), dir, from, flags, command)
}

// applyRecorded plans and applies a spec that the record holds: an older revision or a pending plan, as selected by
// from, or else the spec in force with the one-off events in opts.
func (c *cli) applyRecorded(ctx context.Context, dir string, from wire.From, flags *applyFlags, command string) error {
	p, err := c.byFiles(ctx, dir, flags, command)
	if err != nil {
		return err
	}
	if p == nil {
		p = &planned{place: c.placeWithout(dir, flags.simulate, command)}
	}
	if p.session, err = share(ctx, p.place, reconcile.Options{Parallelism: flags.parallel}); err != nil {
		return err
	}
	defer p.session.close()
	if worker := p.session.workerOf(); worker != "" && flags.parallelSet {
		c.warnParallelism(worker)
	}
	if err := c.planOnce(ctx, p, from, flags, command); err != nil {
		return err
	}
	if flags.message == "" && from.Revision > 0 {
		flags.message = fmt.Sprintf("rollback to revision %d", from.Revision)
	}
	a := &applying{c: c, p: p, flags: flags, command: command}
	if err := a.run(ctx); err != nil {
		if len(flags.asks) > 0 {
			c.tellUnapplied(ctx, p)
		}
		return err
	}
	if from.Revision > 0 && !p.plan.Empty() {
		c.note("\nThe files of the spec were not changed. Put them back too: the next apply of the folder would undo " +
			"the rollback.")
	}
	return nil
}

// planOnce asks for the plan of what a command wants once, by the spec that counts for it.
func (c *cli) planOnce(ctx context.Context, p *planned, from wire.From, flags *applyFlags, command string) error {
	if command == "rebuild" {
		if err := c.rebuildFrom(ctx, p, flags); err != nil {
			return err
		}
	}
	if p.folder != nil {
		err := p.asked(ctx, c, flags.options(), keyToKeep)
		p.folder = nil // its outputs are about more than what was asked for
		return err
	}
	var err error
	p.request = wire.PlanRequest{From: from, Options: flags.options()}
	if p.plan, err = p.session.Plan(ctx, p.request); err != nil || len(flags.asks) == 0 || command == "rebuild" {
		return err
	}
	return c.agree(ctx, p, flags)
}

// irreversible says what of a plan no later plan brings back.
func irreversible(p *wire.Plan) []string {
	var lines []string
	for _, ch := range p.Changes {
		switch ch.Action {
		case "terminate":
			lines = append(lines,
				fmt.Sprintf("%s is terminated: its disks are in the trash for a while, then they are gone", ch.Address))
		case "create":
			lines = append(lines,
				fmt.Sprintf("%s is made anew: what an earlier one had on its disks doesn't come back", ch.Address))
		}
	}
	const most = 20
	if more := len(lines) - most; more > 0 {
		lines = append(lines[:most], fmt.Sprintf("... and so are %d more", more))
	}
	return lines
}
