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
	var list, drop bool
	cmd := &cobra.Command{
		Use:   "approve [ID] [DIR]",
		Short: "Carry out a plan that waits for approval, after showing it",
		Long: `Approve shows a plan that waits, as it is now, and carries it out after asking. Plans wait when a watched
folder wants more than may be done unasked: see auto_apply. Without an ID it lists what waits.`,
		Example: `  novaplan approve
  novaplan approve 3f9a1c2b
  novaplan approve -drop 3f9a1c2b -message "ann still needs it"`,
		Args: cli.MaxArgs(2, "the id of a plan and a folder"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if drop && (list || len(args) == 0) {
				return cli.UsageError(cmd, "-drop wants the id of a plan; `novaplan approve` lists them")
			}
			if len(args) == 0 || list {
				return listPending(cmd.Context(), c, connect.Locate(c, cli.DirArg(args), flags.Simulate, "approve"))
			}
			if drop {
				at := connect.Locate(c, cli.DirArg(args[1:]), flags.Simulate, "approve")
				return dropPending(cmd.Context(), c, at, args[0], flags.Message)
			}
			return runRecorded(c, cmd, cli.DirArg(args[1:]), wire.From{Pending: args[0]}, &flags, "approve")
		},
	}
	addRecordedFlags(cmd, &flags)
	cmd.Flags().BoolVar(&list, "list", false, "list what waits; an argument is a folder")
	cmd.Flags().BoolVar(&drop, "drop", false, "forget the plan instead")
	return cmd
}

func listPending(ctx context.Context, c *cli.Context, at connect.Location) error {
	s, err := connect.OpenExisting(ctx, at)
	if err != nil {
		return err
	}
	defer s.Close()
	waiting, err := s.PendingPlans(ctx)
	if err != nil {
		return err
	}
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
