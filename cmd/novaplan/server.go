package main

import (
	"fmt"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/config"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/tuning"
	"github.com/novaplan/novaplan/spec/lang"
)

const serverLong = `Server runs the controller as a service: alone, or as one of several members that keep the record
together, any minority of which may be lost. Commands reach it with -addr or NOVAPLAN_ADDR, on the same machine through
its socket.

Its configuration is a file; an empty one makes a single server on loopback. SIGHUP reads certificates, the log level
and notify blocks again; SIGTERM hands over to another member, lets what is under way end for a while, and stops.`

func newServer(c *cli.Context) *cobra.Command {
	var file, restore string
	var check bool
	cmd := &cobra.Command{
		Use:   "server",
		Short: "Run the controller as a service, alone or as one of several",
		Long:  serverLong,
		Example: `  novaplan server -check -config server.hcl   # every mistake in the configuration; nothing is started
  novaplan server -config server.hcl`,
		Args: cli.MaxArgs(0, "no arguments"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			conf, files, diags := config.Read(file)
			switch {
			case conf != nil && check:
				diags = slices.Concat(diags, conf.CheckKey(hcl.DiagError), conf.CheckArchiveDir())
			case conf != nil:
				diags = append(diags, conf.CheckKey(hcl.DiagWarning)...)
			}
			if err := c.PrintDiagnostics(&lang.Folder{Files: files}, diags); err != nil {
				return err
			}
			if check {
				_, err := fmt.Fprintf(c.Out, "The configuration is valid: %s.\n", conf.Summary())
				return err
			}
			conf.HostTimeouts = c.HostTimeouts.Or(conf.HostTimeouts)
			tuning.ForServer()
			if conf.Expect != 1 || len(conf.RetryJoin) > 0 || conf.TLS != nil { // The server may have followers.
				tuning.KeepSpareThreads()
			}
			return daemon.Run(cmd.Context(), c, conf, file, restore)
		},
	}
	cmd.AddCommand(newServerKey(c), newServerNotify(c))
	cmd.Flags().StringVar(&file, "config", config.DefaultPath, "configuration `FILE`")
	cmd.Flags().StringVar(&restore,
		"restore", "", "begin the cluster with a saved record, `FILE`; the other members join this one")
	cmd.Flags().BoolVar(&check, "check", false, "check the configuration and its certificates, start nothing")
	return cmd
}
