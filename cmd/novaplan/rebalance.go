package main

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/apply"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/planning"
)

const rebalanceLong = `Rebalance live-migrates guests until all hosts are about equally full. With -strategy pack it
empties as many hosts as possible instead. It also moves guests to satisfy soft-affinity and
soft-anti-affinity groups. It shows the hosts before and after, and asks first.

The most useful move comes first, and no guest moves twice. A guest stays where it is if it is off,
locked or pinned, or must share a host with another. Rebalance covers all stacks, and uses the spec that
was applied last.`

func newRebalance(c *cli.Context) *cobra.Command {
	var flags apply.Options
	var gain string
	var dryRun bool
	wanted := &wire.RebalanceOptions{}
	cmd := &cobra.Command{
		Use:   "rebalance [DIR]",
		Short: "Live-migrate guests to even out the hosts, or to empty some",
		Long:  rebalanceLong,
		Example: `  novaplan rebalance
  novaplan rebalance -gain 50%           # stop when the imbalance is halved
  novaplan rebalance -by load -max-moves 3
  novaplan rebalance -strategy pack -dry-run`,
		Args: cli.MaxArgs(1, "one folder"),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			wanted.Gain, err = strconv.Atoi(strings.TrimSuffix(gain, "%"))
			if gain != "" && (err != nil || wanted.Gain < 1 || wanted.Gain > 100) {
				return cli.UsageError(cmd, fmt.Sprintf("-gain %s: want a whole percentage from 1 to 100", gain))
			}
			if cmd.Flags().Changed("max-moves") && wanted.MaxMoves < 1 {
				return cli.UsageError(cmd, fmt.Sprintf("-max-moves %d: want 1 or more", wanted.MaxMoves))
			}
			if err := checkPlanFlags(cmd, &flags.Options); err != nil {
				return err
			}
			flags.Rebalance = wanted
			if dryRun {
				return planning.Preview(cmd.Context(), c, cli.DirArg(args), &flags.Options, "rebalance")
			}
			return runRecorded(c, cmd, cli.DirArg(args), wire.From{}, &flags, "rebalance")
		},
	}
	addSimulationFlag(cmd.Flags(), &flags.Simulate)
	addOutputFlags(cmd, &flags.Options)
	addNoCompareFlag(cmd, &flags.NoCompare)
	addApprovalFlags(cmd, &flags)
	cmd.Flags().StringVar(&wanted.Strategy, "strategy", "spread",
		"choose the `AIM`: spread evens out the hosts, and pack empties some")
	cmd.Flags().StringVar(&wanted.By, "by", "promised",
		"compare hosts by this `MEASURE`: promised (the flavors' sizes) or load (real use over 5 s)")
	cmd.Flags().StringVar(&gain, "gain", "",
		"stop when the imbalance, or the number of hosts in use, has fallen by `PERCENT`")
	cmd.Flags().IntVar(&wanted.MaxMoves, "max-moves", 0, "move at most `N` guests")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "show the plan, and move nothing")
	return cmd
}
