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
		Short: "Say how many more instances fit, also with a host lost",
		Long: `Capacity counts how many more instances of each flavor the scheduler would place, in the whole fleet and in
each zone. It counts again for the loss of each host, after that host's guests have gone elsewhere, and shows the worst.
It also says which guests would come back by themselves if their host died now, which not, and why.
It goes by the spec that was applied last, and changes nothing.`,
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
				return render.HostFailover(c.Out, capacity)
			}
			return render.Capacity(c.Out, capacity, render.Options{Palette: c.Palette(c.Out)})
		},
	}
	addSimulationFlag(cmd.Flags(), &simulate)
	cmd.Flags().StringVar(&pool, "pool", "", "count their disks in the pool `NAME`, not in the one that most instances use")
	cmd.Flags().StringVar(&host, "host", "", "say for each guest of this `HOST` whether it would come back")
	cmd.Flags().BoolVar(&asJSON, "json", false, "the same as -o json")
	cmd.Flags().StringVarP(&format, "output", "o", "table", "`FORMAT`: table or json")
	return cmd
}
