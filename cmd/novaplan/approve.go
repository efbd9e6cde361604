package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/reconcile"
)

func newApprove(c *cli) *cobra.Command {
	var flags applyFlags
	var list, drop bool
	cmd := &cobra.Command{
		Use:   "approve [ID] [DIR]",
		Short: "Carry out a plan that waits for approval, after showing it",
		Long: `Approve shows a plan that waits, as it is now, and carries it out after asking. Plans wait when a watched folder wants
more than may be done unasked: see auto_apply. Without an ID it lists what waits.`,
		Example: `  novaplan approve
  novaplan approve 3f9a1c2b
  novaplan approve -drop 3f9a1c2b -message "ann still needs it"`,
		Args: atMost(2, "the id of a plan and a folder"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if drop && (list || len(args) == 0) {
				return usage(cmd, "-drop wants the id of a plan; novaplan approve lists them")
			}
			if len(args) == 0 || list {
				return c.listPending(cmd.Context(), c.placeWithout(folderOf(args), flags.simulate, "approve"))
			}
			if drop {
				at := c.placeWithout(folderOf(args[1:]), flags.simulate, "approve")
				return c.dropPending(cmd.Context(), at, args[0], flags.message)
			}
			return c.revisit(cmd, folderOf(args[1:]), wire.From{Pending: args[0]}, &flags, "approve")
		},
	}
	addRevisit(cmd, &flags)
	cmd.Flags().BoolVar(&list, "list", false, "list what waits; an argument is a folder")
	cmd.Flags().BoolVar(&drop, "drop", false, "forget the plan instead")
	return cmd
}

func (c *cli) listPending(ctx context.Context, at place) error {
	s, err := visitRecord(ctx, at)
	if err != nil {
		return err
	}
	defer s.close()
	waiting, err := s.PendingPlans(ctx)
	if err != nil {
		return err
	}
	if len(waiting.Plans) == 0 {
		c.note("No plan waits for approval.")
	}
	for _, p := range waiting.Plans {
		fmt.Fprintf(c.Out, "%s  %s  %s\n", p.ID, p.At.Local().Format(timeFormat), printable(p.Summary))
		for _, why := range p.Why {
			fmt.Fprintf(c.Out, "    %s\n", printable(why))
		}
		if p.From != "" {
			fmt.Fprintf(c.Out, "    from %s %s\n", printable(p.From), printable(shortCommit(p.Commit)))
		}
	}
	return nil
}

func (c *cli) dropPending(ctx context.Context, at place, id, reason string) error {
	s, err := share(ctx, at, reconcile.Options{})
	if err != nil {
		return err
	}
	defer s.close()
	if err := s.DropPlan(ctx, id, reason); err != nil {
		return err
	}
	c.note("Plan %s was dropped.", id)
	return nil
}
