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

const serverLong = `Server runs the controller as a service. One server lets you work from several machines. Three
keep the record together, and go on working if one of them is lost. Set them up with novaplan server init and
join, which write the configuration that this command reads. An empty file makes a single server on loopback.

SIGHUP makes the server read its certificate, log level and the blocks repository, notify, oidc and archive again.
On SIGTERM it lets running operations finish for a while, hands over to another member, and stops.`

func newServer(c *cli.Context) *cobra.Command {
	var file, restore string
	var check bool
	cmd := &cobra.Command{
		Use:   "server",
		Short: "Run the controller as a service, alone or as one of several",
		Long:  serverLong,
		Example: `  novaplan server init                        # on the first machine; prints the lines for the others
  novaplan server -check                      # report all mistakes in the configuration, and start nothing
  novaplan server -config server.hcl          # run a server in the foreground`,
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
	cmd.AddCommand(newServerInit(c), newServerJoin(c), newServerToken(c), newServerAuthorize(c), newServerKey(c),
		newServerNotify(c))
	cmd.Flags().StringVar(&file, "config", config.DefaultPath, "read the configuration from `FILE`")
	cmd.Flags().StringVar(&restore,
		"restore", "", "begin a new cluster with the archive in `FILE`; the other members then join this one")
	cmd.Flags().BoolVar(&check, "check", false, "check the configuration and its certificates, and start nothing")
	return cmd
}
