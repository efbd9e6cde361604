package main

import (
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/roll"
)

const rollLong = `Roll takes hosts through maintenance, such as a kernel upgrade, while their guests keep running. It
works on all hosts, or on the named hosts and zones, in groups called waves. It plans all waves first,
and asks.

For each wave it live-migrates the running guests away and runs your -run command for each host. Without
-run it waits until you say that the work is done. It then checks that the hosts have rebooted and are
healthy. At the end it rebalances the fleet.

Your command runs in a shell on this machine, with $HOST (the host's name), $HOST_ADDRESS and $HOST_URI
set. If it fails, the roll stops. An ssh connection that the reboot cuts off doesn't count as a failure.

To continue after a failure or Ctrl-C, run roll again. It repeats your command for hosts that haven't
rebooted. The hosts of the unfinished wave take no guests until you continue or use -abort.

To update guests rather than hosts, see docs/changes/rollouts.md.`

func newRoll(c *cli.Context) *cobra.Command {
	var flags roll.Options
	flags.Roll, flags.Format = &wire.RollOptions{}, "text"
	cmd := &cobra.Command{
		Use:   "roll [HOST|ZONE]...",
		Short: "Service and reboot hosts in waves, while their guests keep running",
		Long:  rollLong,
		Example: `  novaplan roll -run 'ssh root@$HOST_ADDRESS "apt upgrade -y && reboot"'
  novaplan roll -max 4 -dry-run    # only show the waves, or how far a roll has come
  novaplan roll kvm2               # empty kvm2, and wait for your confirmation`,
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case flags.JSON && !flags.DryRun:
				return cli.UsageError(cmd, "-json needs -dry-run")
			case flags.Timeout <= 0:
				return cli.UsageError(cmd, fmt.Sprintf("-timeout %s: want a time such as 30m", flags.Timeout))
			case cmd.Flags().Changed("run") && strings.TrimSpace(flags.Command) == "":
				return cli.UsageError(cmd, "-run is empty")
			case cmd.ArgsLenAtDash() >= 0:
				return cli.UsageError(cmd, "the command goes into -run, in single quotes")
			}
			for _, arg := range args {
				flags.Roll.Hosts = append(flags.Roll.Hosts, cli.RequoteKey(arg))
			}
			return roll.Run(cmd.Context(), c, &flags)
		},
	}
	f := cmd.Flags()
	addSimulationFlag(f, &flags.Simulate)
	addMakeRoomFlag(cmd, &flags.MakeRoom)
	addNoCompareFlag(cmd, &flags.NoCompare)
	f.StringVar(&flags.Command, "run", "", "run this shell `COMMAND` to service each host, instead of waiting for you")
	f.IntVar(&flags.Roll.Max, "max", 1,
		"service at most `N` hosts at once; 0 means as many as capacity and server groups allow")
	f.BoolVar(&flags.Roll.StopUnmovable, "stop-unmovable", false,
		"shut down guests that can't move, and start them again afterwards")
	f.BoolVar(&flags.Roll.AllowForeign, "allow-foreign", false,
		"service a host even if it runs guests that novaplan doesn't manage")
	f.BoolVar(&flags.NoReboot, "no-reboot", false, "don't expect the hosts to reboot; only check that they are healthy")
	f.BoolVar(&flags.NoRebalance, "no-rebalance", false, "leave the guests where the last wave puts them")
	f.DurationVar(&flags.Timeout, "timeout", 20*time.Minute, "wait this long for a host to come back after its service")
	f.BoolVar(&flags.AutoApprove, "auto-approve", false, "begin, continue or abort without asking for confirmation")
	f.BoolVar(&flags.DryRun, "dry-run", false, "only show the waves, or the progress of a roll")
	f.BoolVar(&flags.JSON, "json", false, "print the result of -dry-run as JSON")
	f.BoolVar(&flags.Abort, "abort", false, "end the roll that is in progress, so that its hosts take guests again")
	return cmd
}
