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

const rebalanceLong = `Rebalance live-migrates guests so that all hosts are equally full, or with -strategy pack so that
as many as possible are empty. It also mends soft-affinity and soft-anti-affinity groups. It shows the hosts before and
after, and asks.

The move that gains most comes first, and no guest moves twice. Guests stay that are off, locked or pinned, or must be
with another. It goes by the spec that was applied last, and covers the guests of all stacks.`

func newRebalance(c *cli.Context) *cobra.Command {
	var flags apply.Options
	var gain string
	var dryRun bool
	wanted := &wire.RebalanceOptions{}
	cmd := &cobra.Command{
		Use:   "rebalance [DIR]",
		Short: "Even out the hosts, or empty some, with few live moves",
		Long:  rebalanceLong,
		Example: `  novaplan rebalance
  novaplan rebalance -gain 50%           # only as many moves as halve the imbalance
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
			if flags.Rebalance = wanted; dryRun {
				return planning.Preview(cmd.Context(), c, cli.DirArg(args), &flags.Options, "rebalance")
			}
			return runRecorded(c, cmd, cli.DirArg(args), wire.From{}, &flags, "rebalance")
		},
	}
	addSimulationFlag(cmd.Flags(), &flags.Simulate)
	addOutputFlags(cmd, &flags.Options)
	addApprovalFlags(cmd, &flags)
	cmd.Flags().StringVar(&wanted.Strategy, "strategy", "spread", "`AIM`: spread or pack")
	cmd.Flags().StringVar(&wanted.By, "by", "promised",
		"`MEASURE`: promised (the flavors), or load (what guests use, measured for 5 s)")
	cmd.Flags().StringVar(&gain, "gain", "", "stop once the imbalance, or the hosts in use, have fallen by `PERCENT`")
	cmd.Flags().IntVar(&wanted.MaxMoves, "max-moves", 0, "move at most `N` guests")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only show the plan")
	return cmd
}
