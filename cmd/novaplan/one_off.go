package main

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/apply"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
)

// newOneOff returns a command for a one-off event: an action on instances that is in the history but in no spec. fill
// adds the command's own flags to each ask.
func newOneOff(c *cli.Context, use, short string, fill func(*wire.Ask), moreKinds ...string) *cobra.Command {
	var flags apply.Options
	name, _, _ := strings.Cut(use, " ")
	cmd := &cobra.Command{
		Use:   use,
		Short: short,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return cli.UsageError(cmd,
					name+" wants an address, such as instance.web[0], or a guest's name; -chdir says which folder")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := setAsks(c, cmd, &flags, args, moreKinds...); err != nil {
				return err
			}
			for i := range flags.Asks {
				fill(&flags.Asks[i])
			}
			return runRecorded(c, cmd, ".", wire.From{}, &flags, name)
		},
	}
	addLoaderFlags(cmd, &flags.Loader)
	addRecordedFlags(cmd, &flags)
	addAsAppliedFlag(cmd, &flags)
	if name == "migrate" {
		addNoCompareFlag(cmd, &flags.NoCompare)
	}
	return cmd
}

func addAsAppliedFlag(cmd *cobra.Command, flags *apply.Options) {
	cmd.Flags().BoolVar(&flags.AsApplied, "as-applied", false,
		"use the spec that was applied last, and ignore the files in this folder")
}
