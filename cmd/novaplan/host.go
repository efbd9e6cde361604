package main

import (
	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/onboard"
)

func newHost(c *cli.Context) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "host",
		Short: "Add a host to this folder",
		Long: `Host writes the blocks of new hosts. To drain, renumber or retire a host, edit or remove its block and
apply.`,
		Example: "  novaplan host add kvm4",
		Args:    cli.NoSubcommand,
		RunE:    func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(newHostAdd(c))
	return cmd
}

const hostAddLong = `Add looks at new hosts, and writes the block of each into a new file of this folder. The next apply
claims them. It names the pools and networks that a host lacks, and the guests that you can adopt.

A name stands for qemu+ssh://NAME/system, and "local" for this machine's qemu:///system. In a folder of simulated hosts,
it stands for one more of those. If a host doesn't answer, has a block already or belongs to another fleet, nothing
is written.

It only reads the hosts, and connects to them from this machine, also if the fleet has a server.`

func newHostAdd(c *cli.Context) *cobra.Command {
	var o onboard.AddHosts
	cmd := &cobra.Command{
		Use:               "add NAME|URI...",
		Short:             "Look at a new host and write its block",
		Long:              hostAddLong,
		Example:           "  novaplan host add kvm4\n  novaplan host add root@10.0.0.5 -name kvm5 -zone b",
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, args []string) error {
			names := onboard.SplitHosts(args...)
			switch {
			case len(names) == 0:
				return cli.UsageError(cmd, "host add wants the names or URIs of hosts")
			case len(names) > 1 && o.Name != "":
				return cli.UsageError(cmd, "-name goes with one host")
			}
			return o.Run(cmd.Context(), c, names)
		},
	}
	addLoaderFlags(cmd, &o.Source.Loader)
	cmd.Flags().StringVar(&o.Name, "name", "", "`LABEL` of the block, instead of the host's own name")
	cmd.Flags().StringVar(&o.Zone, "zone", "", "`NAME` of the folder's zone that the hosts join")
	cmd.Flags().BoolVar(&o.DryRun, "dry-run", false, "print the blocks, and write no file")
	return cmd
}
