package main

import (
	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/apply"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/spec"
)

const drainLong = `Drain moves all guests off hosts, and keeps new ones away. It writes mode = "drain" into their
blocks, so that the next apply doesn't undo it. It shows the edit and the plan, and asks first. If a
guest can't leave, nothing moves and your files stay as they are. Other edits of these hosts' blocks
are applied too, and those of all other blocks wait for novaplan apply.

With -undo, drained or cordoned hosts accept guests again. No guest moves back until you run novaplan
rebalance. To drain, update and reboot all hosts in turn, use novaplan roll.`

func newDrain(c *cli.Context) *cobra.Command {
	var flags apply.Options
	var undo bool
	cmd := &cobra.Command{
		Use:   "drain HOST...",
		Short: "Move all guests off hosts, and update their mode in the spec",
		Long:  drainLong,
		Example: `  novaplan drain kvm1
  novaplan drain kvm1 kvm2 -make-room
  novaplan drain -undo kvm1`,
		Args: cli.SomeArgs("the name of a host; `novaplan status` lists them"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := checkApprovalFlags(cmd, &flags); err != nil {
				return err
			}
			goal := spec.ModeDrain
			if undo {
				goal = spec.ModeActive
			}
			return apply.Mode(cmd.Context(), c, ".", &flags, "drain", args, goal)
		},
	}
	addSourceFlags(cmd, &flags.Source)
	addOutputFlags(cmd, &flags.Options)
	addApprovalFlags(cmd, &flags)
	addMakeRoomFlag(cmd, &flags.MakeRoom)
	addNoCompareFlag(cmd, &flags.NoCompare)
	cmd.Flags().BoolVar(&flags.AllowPartial, "allow-partial", false, allowPartialUsage)
	cmd.Flags().BoolVar(&undo, "undo", false, `make the hosts active again, with mode = "active"`)
	return cmd
}
