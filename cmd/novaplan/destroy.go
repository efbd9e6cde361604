package main

import (
	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/apply"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
)

func newDestroy(c *cli.Context) *cobra.Command {
	var flags apply.Options
	cmd := &cobra.Command{
		Use:   "destroy [DIR]",
		Short: "Terminate everything that was applied from here, after asking",
		Long: `Destroy terminates all instances of the spec in force, and deletes its volumes and the snapshots that its
blocks keep. All of it stays in the trash first: disks and volumes for their trash_retention, snapshots for a day.
Nothing is done when one of them has prevent_destroy, or an instance is locked.

Hosts stay claimed as long as the trash has disks on them: a destroy after that deletes these, and the one after it
gives the hosts back. With -purge all of that is done at once, for a fleet that was a trial: nothing is kept in the
trash, all snapshots go too, also scheduled ones, and the hosts are given back. Backups stay. Type the fleet's name to
confirm it; -confirm says it for scripts.

In a fleet with several stacks all of this is about the folder's stack alone, and its name confirms -purge.`,
		Example: `  novaplan destroy
  novaplan destroy -target 'instance.web[0]'
  novaplan destroy -purge`,
		Args: cli.MaxArgs(1, "one folder"),
		RunE: func(cmd *cobra.Command, args []string) error {
			flags.Destroy = true
			switch {
			case !flags.Purge && flags.ConfirmName != "":
				return cli.UsageError(cmd, "-confirm is about -purge")
			case flags.Purge && len(flags.Target)+len(flags.Exclude) > 0:
				return cli.UsageError(cmd, "-purge ends the whole "+purgedKind(c, cmd, args, &flags)+
					"; to end a part of it, leave out -purge, and then purge that part from the trash")
			case flags.Purge && flags.ConfirmName == "" && flags.AutoApprove:
				return cli.UsageError(cmd,
					"-purge wants the "+purgedKind(c, cmd, args, &flags)+"'s name typed; for scripts: -confirm NAME")
			}
			return runApply(c, cmd, cli.DirArg(args), &flags, "destroy")
		},
	}
	addPlanFlags(cmd, &flags.Options)
	addApprovalFlags(cmd, &flags)
	cmd.Flags().BoolVar(&flags.Purge, "purge", false, "delete all of it for good, and give the hosts back at once")
	cmd.Flags().StringVar(&flags.ConfirmName,
		"confirm", "", "with -purge: the `NAME` of the fleet or stack, instead of asking for it")
	return cmd
}

// purgedKind returns the scope of -purge, "stack" or "fleet", judging by the folder.
func purgedKind(c *cli.Context, cmd *cobra.Command, args []string, flags *apply.Options) string {
	if flags.FindStack(cmd.Context(), c, cli.DirArg(args)).Hostless {
		return "stack"
	}
	return "fleet"
}
