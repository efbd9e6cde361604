package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
)

func newStacks(c *cli.Context) *cobra.Command {
	cmd := newStacksList(c)
	cmd.Use, cmd.Short, cmd.Args = "stacks", "List the fleet's stacks and their quotas", cli.NoSubcommand
	cmd.Long = `A stack is the part of a fleet that belongs to one team or folder; see docs/servers/stacks.md. Without a
subcommand, stacks does the same as stacks list.`
	cmd.AddCommand(newStacksList(c), newStacksResume(c))
	return cmd
}

func newStacksList(c *cli.Context) *cobra.Command {
	var format string
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List the stacks, and what they use of their quotas",
		Long: `List shows each stack of a server's fleet with its current revision, what it uses, and its quota. With a
token or certificate that belongs to a stack, you see only that stack.`,
		Example: "  novaplan stacks list\n  novaplan stacks list -json",
		Args:    cli.MaxArgs(0, "no arguments"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if format != "table" && format != "json" {
				return cli.UsageError(cmd, fmt.Sprintf("-o %s: want table or json", format))
			}
			return connect.WithServer(cmd.Context(), c, func(s *connect.Session) error {
				all, err := s.ForStack(c.Stack).Stacks(cmd.Context())
				switch {
				case err != nil:
					return err
				case asJSON || format == "json":
					return render.WriteJSON(c.Out, all)
				case len(all.Stacks) == 0:
					c.Notef("Nothing was applied to this fleet yet.")
					return nil
				}
				return render.Stacks(c.Out, all, c.Layout())
			})
		},
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "print JSON, as -o json does")
	cmd.Flags().StringVarP(&format, "output", "o", "table", "print in this `FORMAT`: table or json")
	return cmd
}
