package main

import (
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/config"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/notify"
	"github.com/novaplan/novaplan/spec/lang"
)

func newServerNotify(c *cli.Context) *cobra.Command {
	var file string
	cmd := &cobra.Command{
		Use:   "notify [NAME]",
		Short: "Send a test message to the receivers of notifications",
		Long: `Notify sends a test message through each notify block of a server's configuration, and says whether it
was accepted. With a NAME, it tries only that block. If a receiver refuses the message, you see its reason.

The server need not be running. Run this as the server's user, on the server whose file has the block.`,
		Example: "  novaplan server notify\n  novaplan server notify -config server.hcl chat",
		Args:    cli.MaxArgs(1, "the name of one notify block"),
		RunE: func(cmd *cobra.Command, args []string) error {
			conf, files, diags := config.Read(file)
			if err := c.PrintDiagnostics(&lang.Folder{Files: files}, diags); err != nil {
				return err
			}
			if len(conf.Notify) == 0 {
				return fmt.Errorf("%s has no notify block: run this on the server that "+
					"`novaplan operator config list` names", file)
			}
			isOther := func(r notify.Receiver) bool { return len(args) > 0 && r.Name != args[0] }
			chosen := slices.DeleteFunc(conf.Notify, isOther)
			if len(chosen) == 0 {
				return fmt.Errorf("%s has no notify %q", file, args[0])
			}
			var failures []error
			for _, r := range chosen {
				if err := r.SendTest(cmd.Context(), conf.Sender()); err != nil {
					failures = append(failures, fmt.Errorf("notify %q: %w", r.Name, err))
				} else {
					fmt.Fprintf(c.Out, "notify %q has accepted the test message.\n", r.Name)
				}
			}
			return errors.Join(failures...)
		},
	}
	cmd.Flags().StringVar(&file, "config", config.DefaultPath, "read the configuration from `FILE`")
	return cmd
}
