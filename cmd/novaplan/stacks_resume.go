package main

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
)

func newStacksResume(c *cli.Context) *cobra.Command {
	var all bool
	cmd := &cobra.Command{
		Use:   "resume [STACK...]",
		Short: "Enforce the specs of a restored archive as they are",
		Long: `After an archive is restored, every stack is held: nothing in it is repaired, evacuated or backed up until
its current spec is applied. Resume ends the hold without an apply. Use it for a stack that belongs to OpenStack and
EC2 clients, or whose archived spec is still right. The servers then enforce that spec, so they may start guests that
were stopped since, and terminate guests that were created since. Run novaplan takeover first.`,
		Example: "  novaplan stacks resume shop\n  novaplan stacks resume -all",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 && !all && c.Stack != "" {
				args = []string{c.Stack}
			}
			if all == (len(args) > 0) || all && c.Stack != "" {
				return cli.UsageError(cmd, "name the stacks, or give -all")
			}
			return connect.WithServerOrSocket(cmd.Context(), c, func(s *connect.Session) error {
				done, err := s.ForStack("").ResumeStacks(cmd.Context(),
					wire.ResumeRequest{Stacks: args, All: all, By: cli.UserAtHost()})
				if err == nil {
					_, err = fmt.Fprint(c.Out, describeResumed(done))
				}
				return err
			})
		},
	}
	cmd.Flags().BoolVar(&all, "all", false, "resume every stack that is held")
	return cmd
}

func describeResumed(done *wire.Resumed) string {
	text := "Nothing was resumed, because no such stack is held.\n"
	if len(done.Stacks) > 0 {
		text = "Resumed: " + strings.Join(done.Stacks, ", ") + ".\n"
	}
	if len(done.Held) > 0 {
		text += "Still held: " + strings.Join(done.Held, ", ") + ".\n"
	}
	return text
}
