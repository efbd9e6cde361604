package main

import (
	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/export"
)

func newExport(c *cli.Context) *cobra.Command {
	var filesOnly bool
	cmd := &cobra.Command{
		Use:   "export STACK [DIR]",
		Short: "Write a stack that API clients have made as a folder, which then owns it",
		Long: `Export writes what OpenStack and EC2 clients have made in a stack as a new folder, by default named like
the stack, and hands the stack to that folder. No guest is touched. Clients go on seeing their servers under the same
ids and names, and get 409 for a change: from then on it is made in the files.

Blocks get labels from the clients' names, with moved blocks for their old addresses. User data is written in plain
text, to files that only you can read. Servers that could not be made are named and left out.

If a client changes the stack meanwhile, or work on it is under way, the stack stays with its clients. After a takeover
that has found guests without a spec, export writes a folder from what is known of them. See docs/stacks.md.`,
		Example: "  novaplan export shop\n  novaplan export -files-only shop preview",
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return cli.UsageError(cmd, "export wants the name of a stack; novaplan stacks lists them")
			}
			return cli.MaxArgs(2, "a stack and a folder")(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if args[0] == "" || c.Stack != "" && c.Stack != args[0] {
				return cli.UsageError(cmd, "export wants the name of one stack")
			}
			return export.Run(cmd.Context(), c, args[0], args[len(args)-1], filesOnly)
		},
	}
	cmd.Flags().BoolVar(&filesOnly, "files-only", false, "only write the folder; the stack stays with its clients")
	return cmd
}
