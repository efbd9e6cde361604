package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/connect"
)

func newWeb(c *cli.Context) *cobra.Command {
	return &cobra.Command{
		Use:   "web",
		Short: "Print a link that logs a browser in to the server's page",
		Long: `Web prints the address of the server's page with a login that works once, within ten minutes (console_ttl in
server.hcl). The browser gets your name and role. Its session ends after twelve hours (session_lifetime), or
earlier with your token or certificate.`,
		Example: `  novaplan web
  novaplan web -addr https://alpha.example.org:8440`,
		Args: cli.MaxArgs(0, "no arguments"),
		RunE: func(cmd *cobra.Command, _ []string) error { return printLink(cmd.Context(), c, wire.LinkRequest{}) },
	}
}

// printLink has the server make a one-time link. Only the URL goes to standard output.
func printLink(ctx context.Context, c *cli.Context, req wire.LinkRequest) error {
	err := connect.WithServerOrSocket(ctx, c, func(s *connect.Session) error {
		if s.Peer.Command != "server" {
			return noPageError("this address is of novaplan " + s.Peer.Command)
		}
		if s.Peer.Level < state.LevelContent {
			return &wire.Error{
				Code: wire.CodeOldMember, Message: "not every server is new enough for the page",
				Detail: []string{"Upgrade all of them; novaplan operator raft list-peers shows their versions."},
			}
		}
		link, err := s.CreateLink(ctx, req)
		if err != nil {
			return err
		}
		if _, err := fmt.Fprintln(c.Out, link.URL); err != nil {
			return err
		}
		c.Notef("The link works once, for whoever opens it first, until %s.",
			link.Expires.Local().Format("2006-01-02 15:04 MST"))
		return nil
	})
	if connect.Server(c) == nil {
		return noPageError("none is named")
	}
	return err
}

func noPageError(reason string) error {
	return &wire.Error{
		Code: wire.CodeInvalid, Message: "a browser needs a server, and " + reason,
		Detail: []string{
			"Name one with -addr or " + connect.EnvAddr + ": https://HOST:PORT, or the path of its socket.",
			"A fleet that is applied from a folder gets a server with novaplan operator move; see its -help.",
			"Without a server, novaplan status and novaplan console work in the terminal.",
		},
	}
}
