package cli

import "github.com/spf13/cobra"

// HideFlags takes flags out of one command's list of flags, manual page and completion. The command still accepts them.
// A flag that it inherits stays visible in other commands. It ignores names that the command doesn't have.
func HideFlags(cmd *cobra.Command, names ...string) {
	for _, name := range names {
		if own := cmd.Flags().Lookup(name); own != nil {
			own.Hidden = true
		} else if inherited := cmd.Flag(name); inherited != nil {
			shadow := *inherited // It shares the value.
			shadow.Hidden = true
			cmd.Flags().AddFlag(&shadow)
		}
	}
}
