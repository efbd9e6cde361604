package main

import (
	"context"
	"fmt"
	"math"
	"strings"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/localpage"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/specdir"
)

func newWeb(c *cli.Context) *cobra.Command {
	var flags localpage.Options
	cmd := &cobra.Command{
		Use:   "web",
		Short: "Print a link that opens your fleet's page in a browser",
		Long: `Web prints a link to your fleet's page. Whoever opens it first is logged in with your name and
role, so treat it like a password. It works once, within ten minutes.

In a folder without a server, web serves the page itself, on this machine's loopback address, until
Ctrl-C. Other commands work meanwhile, and the login ends with the command. To use the page from
another machine, choose a port with -port, and forward it with ssh -L.

The browser stays logged in for twelve hours at most, and no longer than your token or certificate lasts.
A server's admin changes these times with console_ttl and session_lifetime in server.hcl.`,
		Example: `  novaplan web
  novaplan web -port 8441    # and on your own machine: ssh -L 8441:127.0.0.1:8441 HOST
  novaplan web -addr https://alpha.example.org:8440`,
		Args: cli.MaxArgs(0, "no arguments"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if flags.Port < 0 || flags.Port > math.MaxUint16 {
				return cli.UsageError(cmd, "-port wants a number from 1 to 65535, or 0 for any free port")
			}
			if loc := flags.Locate(c, ".", "web"); servesOwnPage(loc) {
				return localpage.Serve(cmd.Context(), c, loc, &flags)
			}
			if cmd.Flags().Changed("port") {
				c.Warnf("-port has no effect here: it is for a folder without a server")
			}
			return printLink(cmd.Context(), c, ".", wire.LinkRequest{})
		},
	}
	addLoaderFlags(cmd, &flags.Loader)
	addSimulationFlag(cmd.Flags(), &flags.Simulate)
	cmd.Flags().IntVar(&flags.Port, "port", 0, "without a server, serve the page on this `PORT` and not any free one")
	flags.Parallelism = defaultParallelism
	cmd.AddCommand(newWebList(c), newWebRevoke(c))
	return cmd
}

// servesOwnPage reports whether web is about a folder's own record. A folder that was never applied may be a checkout
// of the spec that this machine's server has, so it yields to that server.
func servesOwnPage(loc connect.Location) bool {
	if loc.Server != nil {
		return false
	}
	return cluster.Exists(loc.RecordDir()) || specdir.HasSpec(loc.Dir) && (loc.Simulate || !connect.HasOwnServer())
}

func newWebList(c *cli.Context) *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List browser sessions and unused links",
		Long: `List shows the browsers that are logged in, and the links that nobody has opened yet. It needs the
role admin.`,
		Example: "  novaplan web list",
		Args:    cli.MaxArgs(0, "no arguments"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return withPageServer(cmd.Context(), c, func(s *connect.Session) error {
				list, err := s.Sessions(cmd.Context())
				switch {
				case err != nil:
					return err
				case asJSON:
					return render.WriteJSON(c.Out, list)
				case len(list.Sessions) == 0:
					c.Notef("There are no sessions and no unused links.")
					return nil
				}
				_, err = fmt.Fprint(c.Out, formatSessions(list.Sessions, c.Layout()))
				return err
			})
		},
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "print one JSON document")
	return cmd
}

func formatSessions(sessions []wire.ListedSession, o render.Options) string {
	table := o.Table()
	table.Row("ID", "KIND", "ACCESS", "MADE BY", "EXPIRES")
	for _, s := range sessions {
		kind, access := "session", s.Role
		if s.Link {
			kind = "unused link"
		}
		if s.Console != nil {
			access = s.Console.Kind + " of " + s.Console.Address
		} else if s.Stack != "" {
			access += " of stack " + s.Stack
		}
		table.Row(s.ID, kind, render.Printable(access), render.Printable(s.Owner),
			s.Expires.Local().Format(render.TimeFormat))
	}
	return table.String()
}

func newWebRevoke(c *cli.Context) *cobra.Command {
	return &cobra.Command{
		Use:     "delete ID",
		Aliases: []string{"revoke"},
		Short:   "End a browser session, or revoke an unused link",
		Long: `Delete logs a browser out at once. It also closes that session's consoles and revokes the console links
made in it. To revoke an unused link, give its ID or the whole link. The token or certificate that made
the session stays valid. Delete needs the role admin.`,
		Example: "  novaplan web delete 3f9a1c2b7d10",
		Args:    cli.OneArg("the id of a session or link; `novaplan web list` shows them"),
		RunE: func(cmd *cobra.Command, args []string) error {
			id, _, _ := strings.Cut(args[0][strings.LastIndexAny(args[0], "/#")+1:], "_") // a link ends in ID_SECRET
			if id == "" {
				return cli.UsageError(cmd, "this is neither an id nor a whole link; `novaplan web list` shows the ids")
			}
			return withPageServer(cmd.Context(), c, func(s *connect.Session) error {
				if err := s.RevokeSession(cmd.Context(), id); err != nil {
					return err
				}
				c.Notef("Revoked.")
				return nil
			})
		},
	}
}

// printLink has the server make a one-time link. Only the URL goes to standard output.
func printLink(ctx context.Context, c *cli.Context, dir string, req wire.LinkRequest) error {
	return withPageServer(ctx, c, func(s *connect.Session) error {
		if req.Console != nil { // A login shows all that the credential may see, in any folder.
			if err := connect.NewLocation(c, dir, "web").SelectStack(ctx, s); err != nil {
				return err
			}
			req.Console.Address = s.Qualify(req.Console.Address)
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
}

// withPageServer calls do with a connection to a server that supports browsers.
func withPageServer(ctx context.Context, c *cli.Context, do func(*connect.Session) error) error {
	err := connect.WithServerOrSocket(ctx, c, func(s *connect.Session) error {
		if s.Peer.Command != "server" {
			return noPageError("this address is of novaplan " + s.Peer.Command)
		}
		return do(s)
	})
	if connect.Server(c) == nil {
		return noPageError("none is named")
	}
	return err
}

func noPageError(reason string) error {
	return &wire.Error{
		Code: wire.CodeInvalid, Message: "this needs a server, and " + reason,
		Detail: append([]string{
			"Name one with -addr or " + connect.EnvAddr + ": https://HOST:PORT, or the path of its socket.",
			"For a fleet without a server, run `novaplan web` in its folder. That serves the page, with its consoles.",
		}, connect.AdviseOnLogins()...),
	}
}
