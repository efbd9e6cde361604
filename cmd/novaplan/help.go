package main

import "github.com/spf13/cobra"

// addHelp adds the help command, and makes it fail for unknown topics.
func addHelp(root *cobra.Command) {
	root.InitDefaultHelpCmd()
	help, _, err := root.Find([]string{"help"})
	if err != nil || help == root {
		return
	}
	help.Args = func(_ *cobra.Command, args []string) error {
		if topic, _, err := root.Find(args); len(args) > 0 && (err != nil || topic == root) {
			return unknownCommand(root, args[0])
		}
		return nil
	}
}
