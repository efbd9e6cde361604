package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
)

func newStacks(c *cli.Context) *cobra.Command {
	var format string
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "stacks",
		Short: "List the fleet's stacks, with what they use of their quotas",
		Long: `Stacks lists the stacks of a server's fleet: the revision in force, and what each uses, followed by its
quota where it has one. A token or certificate of a stack sees only that one. See docs/stacks.md.`,
		Example: "  novaplan stacks\n  novaplan stacks -o json",
		Args:    cli.MaxArgs(0, "no arguments"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if format != "table" && format != "json" {
				return cli.UsageError(cmd, fmt.Sprintf("-o %s: want table or json", format))
			}
			return connect.WithServer(cmd.Context(), c, func(s *connect.Session) error {
				if err := s.CheckStacks(); err != nil {
					return err
				}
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
				return render.Stacks(c.Out, all)
			})
		},
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "the same as -o json")
	cmd.Flags().StringVarP(&format, "output", "o", "table", "`FORMAT`: table or json")
	return cmd
}
