package main

import (
	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
)

func newStop(c *cli.Context) *cobra.Command {
	var record, hard, despiteLock bool
	var reason string
	cmd := newOneOff(c, "stop ADDRESS...", "Shut guests down, and keep them off", func(ask *wire.Ask) {
		ask.Record, ask.Hard, ask.Reason, ask.DespiteLock = record || hard || despiteLock, hard, reason, despiteLock
	})
	cmd.Long = `Stop shuts guests down. If a guest still runs after ten minutes, the stop fails and leaves it running.
Its power is cut only with -hard, or after the shutdown_timeout that its block has.

The stop is recorded if you have no folder of the guest's stack, if its files can't be evaluated, or if
the stack follows a branch. It then shows in every plan and in status, with who and why. It outlasts
merges, repairs, evacuations and the trash, until somebody starts the guest or its block says "stopped"
too. A tenant can't end a stop that was recorded with a credential for the whole fleet.
Recorded stops begin all at once, whatever the update block says.` + powerLong
	cmd.Example = `  novaplan stop instance.mail
  novaplan stop db -hard -reason "compromised, ticket 4711"
  novaplan stop 'instance.web[2]' -auto-approve
  novaplan stop shop-web-1              # module.shop.instance.web[1]`
	cmd.Flags().StringVar(&reason, "reason", "", "say why in this `TEXT`, for the history, plans and status")
	cmd.Flags().BoolVar(&record, "record", false, "record the stop, instead of editing the files here")
	cmd.Flags().BoolVar(&hard, "hard", false,
		"cut the power at once, instead of asking the guest to shut down; implies -record")
	cmd.Flags().BoolVar(&despiteLock, "despite-lock", false,
		"stop a locked guest too; needs a credential for the whole fleet, and implies -record")
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := state.CheckStopReason(reason); err != nil {
			return cli.UsageError(cmd, "-reason: "+err.Error())
		}
		return run(cmd, args)
	}
	return cmd
}
