package main

import (
	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/apply"
	"github.com/novaplan/novaplan/cmd/novaplan/cli"
)

func newRollback(c *cli.Context) *cobra.Command {
	var flags apply.Options
	cmd := &cobra.Command{
		Use:   "rollback REVISION [DIR]",
		Short: "Plan and apply an older revision of the spec, after asking",
		Long: `Rollback makes a new plan from a revision that is kept, and carries it out after asking. It becomes a
revision of its own: nothing is taken out of the history. What can't be undone is marked: a terminated instance comes
back with empty disks. The files stay as they are, so change them too: the next apply of the folder would undo the
rollback.`,
		Example: `  novaplan history
  novaplan diff 12 11
  novaplan rollback 11`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return cli.UsageError(cmd, "rollback wants the number of a revision; novaplan history lists them")
			}
			return cli.MaxArgs(2, "a revision and a folder")(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			n, err := parseRevision(cmd, args[0])
			if err != nil {
				return err
			}
			return runRecorded(c, cmd, cli.DirArg(args[1:]), wire.From{Revision: n}, &flags, "rollback")
		},
	}
	addRecordedFlags(cmd, &flags)
	return cmd
}
