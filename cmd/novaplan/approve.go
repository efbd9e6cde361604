package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/apply"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/specdir"
	"github.com/novaplan/novaplan/reconcile"
)

func newApprove(c *cli.Context) *cobra.Command {
	var flags apply.Options
	cmd := &cobra.Command{
		Use:   "approve [ID] [DIR]",
		Short: "Carry out a plan that waits for approval, or list and delete such plans",
		Long: `Approve shows a plan that waits for approval, as it would run now, and carries it out after asking.
Without an ID it lists the waiting plans.

A plan waits when novaplan watch or a server finds an edit that it may not apply unasked, such as one that terminates a
guest. The setting auto-apply decides which edits those are.`,
		Example: `  novaplan approve list
  novaplan approve 3f9a1c2b
  novaplan approve delete 3f9a1c2b -message "ann still needs it"`,
		Args: cli.MaxArgs(2, "the id of a plan and a folder"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				at := connect.Locate(c, cli.DirArg(args), flags.Simulate, "approve")
				return listPending(cmd.Context(), c, at, printPending)
			}
			return runRecorded(c, cmd, cli.DirArg(args[1:]), wire.From{Pending: args[0]}, &flags, "approve")
		},
	}
	addRecordedFlags(cmd, &flags)
	cmd.AddCommand(newApproveList(c), newApproveDelete(c))
	return cmd
}

func newApproveList(c *cli.Context) *cobra.Command {
	var simulate, asJSON bool
	cmd := &cobra.Command{
		Use:     "list [DIR]",
		Short:   "List the plans that wait for approval",
		Long:    "List shows each plan that waits for approval, with its ID and the reasons why it waits.",
		Example: "  novaplan approve list",
		Args:    cli.MaxArgs(1, "a folder"),
		RunE: func(cmd *cobra.Command, args []string) error {
			show := printPending
			if asJSON {
				show = func(c *cli.Context, waiting *wire.PendingPlans) error { return render.WriteJSON(c.Out, waiting) }
			}
			return listPending(cmd.Context(), c, connect.Locate(c, cli.DirArg(args), simulate, "approve"), show)
		},
	}
	addSimulationFlag(cmd.Flags(), &simulate)
	cmd.Flags().BoolVar(&asJSON, "json", false, "print one JSON document")
	return cmd
}

func newApproveDelete(c *cli.Context) *cobra.Command {
	var simulate bool
	var message string
	cmd := &cobra.Command{
		Use:   "delete ID [DIR]",
		Short: "Reject a plan that waits for approval",
		Long: `Delete rejects a waiting plan, so that none of it is carried out. It doesn't change the files, so take
the edit back there too.`,
		Example: `  novaplan approve delete 3f9a1c2b -message "ann still needs it"`,
		Args: cobra.MatchAll(cli.SomeArgs("the id of a plan; `novaplan approve list` shows them"),
			cli.MaxArgs(2, "the id of a plan and a folder")),
		RunE: func(cmd *cobra.Command, args []string) error {
			at := connect.Locate(c, cli.DirArg(args[1:]), simulate, "approve")
			return dropPending(cmd.Context(), c, at, args[0], message)
		},
	}
	addSimulationFlag(cmd.Flags(), &simulate)
	cmd.Flags().StringVar(&message, "message", "", "record this `TEXT` in the history as the reason")
	return cmd
}

func listPending(
	ctx context.Context, c *cli.Context, at connect.Location, show func(*cli.Context, *wire.PendingPlans) error,
) error {
	s, err := connect.OpenExisting(ctx, at)
	if err != nil {
		return err
	}
	defer s.Close()
	waiting, err := s.PendingPlans(ctx)
	if err != nil {
		return err
	}
	return show(c, waiting)
}

func printPending(c *cli.Context, waiting *wire.PendingPlans) error {
	if len(waiting.Plans) == 0 {
		c.Notef("No plan waits for approval.")
	}
	for _, p := range render.Local(c.Tenant, waiting).Plans {
		fmt.Fprintf(c.Out, "%s  %s  %s\n", p.ID, p.At.Local().Format(render.TimeFormat), render.Printable(p.Summary))
		for _, reason := range p.Why {
			fmt.Fprintf(c.Out, "    %s\n", render.Printable(reason))
		}
		if p.From != "" {
			fmt.Fprintf(c.Out, "    from %s %s\n",
				render.Printable(p.From), render.Printable(specdir.ShortCommit(p.Commit)))
		}
	}
	return nil
}

func dropPending(ctx context.Context, c *cli.Context, at connect.Location, id, reason string) error {
	s, err := connect.OpenShared(ctx, at, reconcile.Options{})
	if err != nil {
		return err
	}
	defer s.Close()
	if err := s.DropPlan(ctx, id, reason); err != nil {
		return err
	}
	c.Notef("Plan %s was dropped.", id)
	return nil
}
