package main

import (
	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
)

func newReboot(c *cli.Context) *cobra.Command {
	var hard bool
	var firmware string
	cmd := newOneOff(c, "reboot ADDRESS...", "Restart guests", func(ask *wire.Ask) {
		ask.Hard, ask.Name = hard, firmware
	})
	cmd.Long = `Reboot shuts guests down and boots them again on the same disks, with freshly written libvirt
definitions. If a guest hasn't shut down after ten minutes, the reboot fails and leaves it running.
Its power is cut only with -hard, or after the shutdown_timeout that its block has.

If you name several guests, their update block limits how many reboot at once.` + askHelp + namesHelp
	cmd.Example = `  novaplan reboot web-0
  novaplan reboot module.shop
  novaplan reboot -hard instance.db`
	cmd.Flags().BoolVar(&hard, "hard", false, "cut the power at once, instead of asking the guest to shut down")
	cmd.Flags().StringVar(&firmware, "firmware", "",
		"boot with the UEFI variables and TPM state that were set aside under this `NAME`")
	return cmd
}
