package main

import (
	"context"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/reconcile"
)

// addRevisit adds the flags of apply that make sense without a spec.
func (f *applyFlags) addRevisit(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&f.simulate, "simulate", false, "of the folder's simulation")
	cmd.Flags().BoolVar(&f.partial, "allow-partial", false,
		"do what can be done, also of a drain, without asking because of the rest")
	cmd.Flags().BoolVar(&f.concise, "concise", false, "without details and reasons")
	cmd.Flags().StringVarP(&f.output, "output", "o", "text", "`FORMAT`: text, or wide with one row for each change")
	cmd.Flags().BoolVar(&f.json, "json", false, "as JSON on standard output, see docs/plan-schema.md")
	cmd.Flags().BoolVar(&f.approve, "auto-approve", false, "don't ask")
	cmd.Flags().IntVar(&f.parallel, "parallelism", 10, "operations at once, within the spec's own limits")
	cmd.Flags().StringVar(&f.message, "message", "", "why, for the history")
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
	if err := flags.check(cmd); err != nil {
		return err
	}
	if flags.json && !flags.approve {
		return usage(cmd, "-json can't ask: it needs -auto-approve")
	}
	ctx := cmd.Context()
	p, err := c.byFiles(ctx, dir, flags, command)
	if err != nil {
		return err
	}
	if p == nil {
		p = &planned{place: c.placeWithout(dir, flags.simulate, command)}
	}
	if p.place.server == nil && !cluster.Exists(p.place.record()) {
		return neverApplied(dir)
	}
	if p.session, err = share(ctx, p.place, cluster.Options{},
		reconcile.Options{Parallelism: flags.parallel}); err != nil {
		return err
	}
	defer p.session.close()
	c.warnParallelism(cmd, p.session.workerOf())
	if err := c.planOnce(ctx, p, from, flags, command); err != nil {
		return err
	}
	if flags.message == "" && from.Revision > 0 {
		flags.message = fmt.Sprintf("rollback to revision %d", from.Revision)
	}
	job := &applying{c: c, p: p, flags: flags, command: command}
	if err := job.run(ctx); err != nil {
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
		err := c.asked(ctx, p, flags.options(), keyToKeep)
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

// during runs a change of the record that needs no spec.
func (c *cli) during(
	ctx context.Context, dir string, simulate bool, command string, do func(context.Context, *session) error,
) error {
	p := c.placeWithout(dir, simulate, command)
	if p.server == nil && !cluster.Exists(p.record()) {
		return neverApplied(dir)
	}
	s, err := share(ctx, p, cluster.Options{}, reconcile.Options{})
	if err != nil {
		return err
	}
	defer s.close()
	return do(ctx, s)
}
