package main

import (
	"cmp"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
)

func newDiff(c *cli.Context) *cobra.Command {
	var simulate, asJSON bool
	cmd := &cobra.Command{
		Use:   "diff REVISION REVISION [DIR]",
		Short: "Show the differences between two revisions of the spec",
		Long: `Diff shows which blocks and attributes differ between two revisions of the spec. novaplan history lists
the revisions. For a secret it shows only that it changed. To compare your files with the fleet, use
novaplan plan.`,
		Example: "  novaplan diff 11 12",
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) < 2 {
				return cli.UsageError(cmd, "diff wants two numbers of revisions; `novaplan history` lists them")
			}
			return cli.MaxArgs(3, "two revisions and a folder")(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			from, err := parseRevision(cmd, args[0])
			if err != nil {
				return err
			}
			to, err := parseRevision(cmd, args[1])
			if err != nil {
				return err
			}
			s, err := connect.OpenExisting(cmd.Context(), connect.Locate(c, cli.DirArg(args[2:]), simulate, "diff"))
			if err != nil {
				return err
			}
			defer s.Close()
			d, err := s.Diff(cmd.Context(), from, to)
			if err != nil {
				return err
			}
			if asJSON {
				return render.WriteJSON(c.Out, d)
			}
			return showDifference(c, render.Local(c.Tenant, d))
		},
	}
	addSimulationFlag(cmd.Flags(), &simulate)
	cmd.Flags().BoolVar(&asJSON, "json", false, "print one JSON document")
	return cmd
}

func showDifference(c *cli.Context, d *wire.Difference) error {
	if len(d.Blocks) == 0 {
		c.Notef("Revisions %d and %d say the same.", d.From, d.To)
	}
	signs := map[string]string{"added": "+", "removed": "-", "changed": "~"}
	for _, b := range d.Blocks {
		if _, err := fmt.Fprintf(c.Out, "%s %s %s\n", signs[b.Change], b.Address, b.Change); err != nil {
			return err
		}
		for _, a := range b.Attributes {
			before, after := cmp.Or(render.Printable(a.Old), "(none)"), cmp.Or(render.Printable(a.New), "(none)")
			if _, err := fmt.Fprintf(c.Out, "    %s: %s -> %s\n", a.Name, before, after); err != nil {
				return err
			}
		}
	}
	return nil
}
