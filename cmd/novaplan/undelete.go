package main

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/apply"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/export"
)

func newUndelete(c *cli.Context) *cobra.Command {
	var flags apply.Options
	cmd := &cobra.Command{
		Use:   "undelete ADDRESS...",
		Short: "Bring terminated instances and deleted volumes back, with what their disks hold",
		Long: `Undelete brings instances back whose disks are still in the trash: with the same disks, hardware
addresses and, when nobody else has them by now, IP addresses. Volumes that were deleted with them come along, and are
attached by the next apply; a volume also comes back alone. novaplan trash lists what there is, and until when.

What an instance or a volume is, the spec says: put its block back first. Without it, undelete shows what to write.
A server that an OpenStack or EC2 client has deleted needs no block, and comes back without its volumes.`,
		Example: `  novaplan undelete instance.db
  novaplan undelete 'instance.web[2]' volume.data`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return cli.UsageError(cmd,
					"undelete wants an address, such as instance.web[0]; -chdir says which folder")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			flags.Asks, flags.Target = nil, nil
			for _, arg := range args {
				address, err := parseAddress(cmd, strings.TrimSuffix(arg, "[*]"), "instance", "volume")
				if err != nil {
					return err
				}
				flags.Asks = append(flags.Asks, wire.Ask{Action: "undelete", Instance: address})
				flags.Target = append(flags.Target, address)
			}
			noteStackOf(c, flags.Asks)
			at := flags.Locate(c, ".", "undelete")
			if done, err := export.Undelete(cmd.Context(), c, at, flags.Target); done || err != nil {
				return err
			}
			if at.IsOtherStack(cmd.Context()) {
				flags.Target = nil // That stack's spec in force must have the blocks.
				return runRecorded(c, cmd, ".", wire.From{}, &flags, "undelete")
			}
			return runApply(c, cmd, ".", &flags, "undelete")
		},
	}
	addLoaderFlags(cmd, &flags.Loader)
	addRecordedFlags(cmd, &flags)
	return cmd
}
