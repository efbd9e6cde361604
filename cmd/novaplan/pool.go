package main

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
)

func newPool(c *cli.Context) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "pool",
		Short: "Show what fills the pools",
		Long: `Pool usage shows what takes the room in each pool. To add or change a pool, edit its block and run
novaplan apply. See docs/hosts/storage.md.`,
		Example: "  novaplan pool usage",
		Args:    cli.NoSubcommand,
		RunE:    func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(newPoolUsage(c))
	return cmd
}

func newPoolUsage(c *cli.Context) *cobra.Command {
	var simulate, asJSON bool
	var host string
	cmd := &cobra.Command{
		Use:   "usage [POOL]",
		Short: "Show what fills a pool, by guest, snapshot, backup and trash",
		Long: `Usage has the hosts list their pools, and shows the room that each guest, volume and snapshot takes,
the largest first. Backups, replicas and trash are summed up by their guest. "image" is the cached
images, and "other" is the rest of the pool's file system. It fails if a pool can't be read.`,
		Example: "  novaplan pool usage\n  novaplan pool usage ssd -host kvm2",
		Args:    cli.MaxArgs(1, "the name of one pool"),
		RunE: func(cmd *cobra.Command, args []string) error {
			session, err := connect.OpenExisting(cmd.Context(), connect.Locate(c, ".", simulate, "pool"))
			if err != nil {
				return err
			}
			defer session.Close()
			session.WidenToFleet()
			all, err := session.PoolUsage(cmd.Context(), append(args, "")[0], host)
			if err != nil {
				return err
			}
			if asJSON {
				err = render.WriteJSON(c.Out, all)
			} else {
				err = render.PoolUsage(c.Out, all, c.Layout())
			}
			for _, p := range all.Pools {
				if p.Problem != "" {
					err = errors.Join(err, fmt.Errorf("pool %s can't be read: %s", p.Name, p.Problem))
				}
			}
			return err
		},
	}
	addSimulationFlag(cmd.Flags(), &simulate)
	cmd.Flags().StringVar(&host, "host", "", "show only the pools of this `HOST`")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	return cmd
}
