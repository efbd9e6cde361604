package main

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/enroll"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/config"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
)

const maxJoinTokenLife = 30 * day

func newServerToken(c *cli.Context) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "token",
		Short: "Create, list and delete join tokens",
		Long: `A join token works once: it admits a new server, or logs an admin in from a workstation. Run these
commands as an admin, or as root on a server. For the tokens that programs and people keep, see novaplan token.`,
		Args: cli.NoSubcommand,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(newJoinTokenCreate(c), newJoinTokenList(c), newJoinTokenRevoke(c))
	return cmd
}

func newJoinTokenCreate(c *cli.Context) *cobra.Command {
	var req wire.JoinTokenRequest
	var asJSON bool
	expires := enroll.DefaultLifetime
	cmd := &cobra.Command{
		Use:     "create",
		Short:   "Print a line that joins one server, or logs one admin in",
		Example: "  novaplan server token create\n  novaplan server token create -login -expires 10m",
		Args:    cli.MaxArgs(0, "no argument"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if expires < time.Second || expires > maxJoinTokenLife {
				return cli.UsageError(cmd, "-expires: want 1s to 30d")
			}
			req.Seconds = int64(expires / time.Second)
			return connect.WithServerOrSocket(cmd.Context(), c, func(s *connect.Session) error {
				t, err := s.CreateJoinToken(cmd.Context(), req)
				if err != nil {
					return err
				}
				if asJSON {
					return render.WriteJSON(c.Out, t)
				}
				command := "novaplan server join"
				if t.Login {
					command = "novaplan login"
				}
				c.Notef("Token %s works once, until %s. Keep it secret:",
					t.ID, t.Expires.Local().Format(render.TimeFormat))
				_, err = fmt.Fprintln(c.Out, command, t.Secret)
				return err
			})
		},
	}
	cmd.Flags().BoolVar(&req.Login, "login", false,
		"make a token that logs an admin in, instead of one that joins a server")
	cmd.Flags().Var((*config.Period)(&expires), "expires", "let the token expire after this time, at most 30d")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print one JSON document")
	return cmd
}

func newJoinTokenList(c *cli.Context) *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List the join tokens, and who has used them",
		Args:  cli.MaxArgs(0, "no argument"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return connect.WithServerOrSocket(cmd.Context(), c, func(s *connect.Session) error {
				list, err := s.JoinTokens(cmd.Context())
				if err != nil {
					return err
				}
				if asJSON {
					return render.WriteJSON(c.Out, list)
				}
				table := c.Layout().Table()
				table.Row("ID", "FOR", "STATE", "EXPIRES", "MADE BY")
				for _, t := range list.Tokens {
					purpose := "server"
					if t.Login {
						purpose = "login"
					}
					if t.UsedBy != "" {
						t.State += " by " + render.Printable(t.UsedBy)
					}
					table.Row(t.ID, purpose, t.State, t.Expires.Local().Format(render.TimeFormat),
						render.Printable(t.By))
				}
				_, err = fmt.Fprint(c.Out, table.String())
				return err
			})
		},
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "print one JSON document")
	return cmd
}

func newJoinTokenRevoke(c *cli.Context) *cobra.Command {
	var r revocation
	return r.addFlag(&cobra.Command{
		Use:     "delete ID|TOKEN",
		Aliases: []string{"revoke"},
		Short:   "Revoke a join token at once",
		Long: `Delete makes a join token useless. If somebody else has logged in with it, that login ends too. A server
that has joined with it stays a member. Delete lists what stems from the token and is still valid.`,
		Example: "  novaplan server token delete 3f9a1c2b7d10",
		Args:    cli.OneArg("the id of a join token; `novaplan server token list` shows them"),
		RunE: func(cmd *cobra.Command, args []string) error {
			id := args[0]
			if enroll.LooksLikeToken(id) {
				token, err := enroll.ParseToken(id)
				if err != nil {
					return err
				}
				id = token.ID()
			}
			return connect.WithServerOrSocket(cmd.Context(), c, func(s *connect.Session) error {
				revoked, err := r.on(s).JoinToken(cmd.Context(), id)
				if err != nil {
					return err
				}
				fmt.Fprintf(c.Out, "Join token %s is revoked.\n", id)
				return r.report(c, revoked)
			})
		},
	})
}
