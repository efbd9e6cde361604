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

const rollLong = `Roll services all hosts, or the named hosts and zones, wave after wave. It plans and proves all waves
first, and asks. For each wave it then moves the running guests away, runs your command for each host or waits for your
word, and sees that the host has rebooted and is healthy. At the end it rebalances the fleet. Guests that are off stay.

The command runs here, in a shell, with $HOST (the host's name), $HOST_ADDRESS (the machine in its URI) and $HOST_URI.
An ssh that the reboot cuts off is no failure. Any other failure stops the roll.

After a failure, Ctrl-C or kill -9, run it again: it goes on where it was, and repeats the command for hosts that have
not rebooted. Until then, or until -abort, the hosts of the wave take no guests. It goes by the spec that was applied
last, and edits no file.`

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
	f.StringVar(&flags.Command, "run", "", "the shell `COMMAND` that services a host; without it you are asked")
	f.IntVar(&flags.Roll.Max, "max", 1, "at most `N` hosts at once; 0: as many as the room and the groups allow")
	f.BoolVar(&flags.Roll.StopUnmovable, "stop-unmovable", false, "stop guests that can't move, and start them again")
	f.BoolVar(&flags.Roll.AllowForeign, "allow-foreign", false, "let guests that aren't novaplan's go down with a host")
	f.BoolVar(&flags.NoReboot, "no-reboot", false, "no reboot follows: only see that the host is healthy")
	f.BoolVar(&flags.NoRebalance, "no-rebalance", false, "leave the guests where the last wave puts them")
	f.DurationVar(&flags.Timeout, "timeout", 20*time.Minute, "how long a host may take to be back after its service")
	f.BoolVar(&flags.AutoApprove, "auto-approve", false, "don't ask before it begins, continues or aborts")
	f.BoolVar(&flags.DryRun, "dry-run", false, "only show the waves, or the progress of a roll")
	f.BoolVar(&flags.JSON, "json", false, "with -dry-run: as JSON")
	f.BoolVar(&flags.Abort, "abort", false, "end the roll that is in progress; its hosts take guests again")
	return cmd
}
