package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
)

func newCapacity(c *cli.Context) *cobra.Command {
	var simulate, asJSON bool
	var format, pool, host string
	cmd := &cobra.Command{
		Use:   "capacity [DIR]",
		Short: "Show how many more instances fit, now and after losing a host",
		Long: `Capacity shows how many more instances of each flavor fit into the fleet and into each zone. It also
shows how many would fit after the worst loss of a single host, once that host's guests have moved
elsewhere.

It then tells you which guests would restart by themselves if their host died now, and why the others
wouldn't. It uses the spec that was applied last, and changes nothing.`,
		Example: `  novaplan capacity
  novaplan capacity -pool ssd -o json
  novaplan capacity -host kvm2
  novaplan plan -lose kvm2    # what would follow if that host were lost`,
		Args: cli.MaxArgs(1, "one folder"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if format != "table" && format != "json" {
				return cli.UsageError(cmd, fmt.Sprintf("-o %s: want table or json", format))
			}
			s, err := connect.OpenExisting(cmd.Context(), connect.Locate(c, cli.DirArg(args), simulate, "capacity"))
			if err != nil {
				return err
			}
			defer s.Close()
			capacity, err := s.HostCapacity(cmd.Context(), pool, host)
			if err != nil {
				return err
			}
			if asJSON || format == "json" {
				return render.WriteJSON(c.Out, capacity)
			}
			if host != "" {
				return render.HostFailover(c.Out, capacity, c.Layout())
			}
			return render.Capacity(c.Out, capacity, c.Layout())
		},
	}
	addSimulationFlag(cmd.Flags(), &simulate)
	cmd.Flags().StringVar(&pool, "pool", "",
		"assume that new disks go into the pool `NAME`, instead of the most used pool")
	cmd.Flags().StringVar(&host, "host", "",
		"show for each guest of this `HOST` whether it would restart if the host died")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print JSON, as -o json does")
	cmd.Flags().StringVarP(&format, "output", "o", "table", "print in this `FORMAT`: table or json")
	return cmd
}
