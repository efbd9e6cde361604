package cli

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

// UsageError is a mistake on the command line: what is wrong, and where the help is.
func UsageError(cmd *cobra.Command, text string) error {
	return &wire.Error{Code: "usage", Message: text, Detail: []string{"See " + cmd.CommandPath() + " -help."}}
}

// MaxArgs is cobra.MaximumNArgs in our words.
func MaxArgs(n int, what string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) > n {
			return UsageError(cmd,
				fmt.Sprintf("too many arguments: %s takes at most %s; %q is left over", cmd.Name(), what, args[n]))
		}
		return nil
	}
}

// OneArg one argument.
func OneArg(what string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) != 1 {
			return UsageError(cmd, fmt.Sprintf("%s takes one argument: %s", cmd.Name(), what))
		}
		return nil
	}
}

// NoSubcommand refuses what a command with subcommands doesn't know.
func NoSubcommand(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	names := make([]string, 0, len(cmd.Commands()))
	for _, sub := range cmd.Commands() {
		names = append(names, sub.Name())
	}
	return UsageError(cmd,
		fmt.Sprintf("%s has no %q; it has %s", cmd.CommandPath(), args[0], strings.Join(names, ", ")))
}
