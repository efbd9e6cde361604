package main

import (
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/config"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
)

// newToken returns the token command with its subcommands.
func newToken(c *cli.Context) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "token",
		Short: "Create, list and delete the tokens of a server",
		Long: `A token lets a person or a program use a server. Put it into the environment variable NOVAPLAN_TOKEN.

Each token has a role. A viewer can read everything and make plans. An operator can also change the
fleet. An admin can also manage tokens and servers. The servers store only a hash of each token.`,
		Example: "  novaplan token create -role viewer -name ci\n  novaplan token list",
		Args:    cli.NoSubcommand,
		RunE:    func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(newTokenBootstrap(c), newTokenCreate(c), newTokenList(c), newTokenRevoke(c), newTokenEC2(c))
	return cmd
}

func newTokenBootstrap(c *cli.Context) *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "bootstrap",
		Short: "Create the first admin token",
		Long: `Bootstrap creates the first token, which has the role admin. It works only once. Run it on the server's
machine as root or as the server's user, or from elsewhere with an admin's certificate.`,
		Example: "  novaplan token bootstrap -addr /var/lib/novaplan/sock",
		Args:    cli.MaxArgs(0, "no argument"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return connect.WithServer(cmd.Context(), c, func(s *connect.Session) error {
				t, err := s.Bootstrap(cmd.Context())
				if err != nil {
					return err
				}
				if asJSON {
					return render.WriteJSON(c.Out, t)
				}
				return showSecret(c, t)
			})
		},
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "print one JSON document")
	return cmd
}

func newTokenCreate(c *cli.Context) *cobra.Command {
	var req wire.TokenRequest
	var expires time.Duration
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "create",
		Short: "Create a token and print it",
		Long: `Create makes a token and prints it on standard output. Save it, because it can't be shown again. You
must give -name and -role.`,
		Example: `  novaplan token create -role viewer -name ci -expires 720h
  novaplan token create -role operator -name ann -stack shop`,
		Args: cli.MaxArgs(0, "no argument"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := checkTokenRequest(cmd, &req); err != nil {
				return err
			}
			if expires < 0 || expires > 0 && expires < time.Second {
				return cli.UsageError(cmd, fmt.Sprintf("-expires %s: want a second or more", expires))
			}
			req.Seconds = int64(expires / time.Second)
			return connect.WithServer(cmd.Context(), c, func(s *connect.Session) error {
				req.Never = cmd.Flags().Changed("expires") && expires == 0
				t, err := s.CreateToken(cmd.Context(), req)
				if err != nil {
					return err
				}
				if asJSON {
					return render.WriteJSON(c.Out, t)
				}
				return showSecret(c, t)
			})
		},
	}
	cmd.Flags().StringVar(&req.Role, "role", "", "give the token this `ROLE`: viewer, operator or admin")
	cmd.Flags().StringVar(&req.Name, "name", "", "show this `NAME` in the history for what the token does")
	cmd.Flags().StringVar(&req.Stack, "stack", "", "limit a viewer or an operator to the stack with this `NAME`")
	cmd.Flags().Var((*config.Period)(&expires), "expires",
		"let the token expire after this time, such as 30d, or never (default: the setting token-lifetime)")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print one JSON document")
	return cmd
}

func checkTokenRequest(cmd *cobra.Command, req *wire.TokenRequest) error {
	switch {
	case req.Role != "viewer" && req.Role != "operator" && req.Role != "admin":
		return cli.UsageError(cmd, fmt.Sprintf("-role %q: want viewer, operator or admin", req.Role))
	case req.Name == "":
		return cli.UsageError(cmd, "-name says whose it is: the history shows it")
	case req.Stack == "" && cmd.Flags().Changed("stack"): // An unset shell variable must not grant the whole fleet.
		return cli.UsageError(cmd, "-stack wants a name; leave it out for a token of the whole fleet")
	}
	return nil
}

// showSecret writes only the secret to standard output, so that it can be redirected without being displayed.
func showSecret(c *cli.Context, t *wire.NewToken) error {
	until := "until it is revoked"
	if !t.Expires.IsZero() {
		until = "until " + t.Expires.Local().Format(render.TimeFormat)
	}
	role := t.Role
	if t.Stack != "" {
		role += " of stack " + t.Stack
	}
	c.Notef("Token %s for %s, %s, %s. It can't be shown again:", t.ID, t.Name, role, until)
	_, err := fmt.Fprintln(c.Out, t.Secret)
	return err
}

// tokenID extracts the ID from a token's name in the history or from a whole token, so that the secret is never sent.
func tokenID(text string) string {
	id, _, _ := strings.Cut(strings.TrimPrefix(text, "np_"), "_")
	return id
}

func newTokenRevoke(c *cli.Context) *cobra.Command {
	var r revocation
	return r.addFlag(&cobra.Command{
		Use:     "delete ID",
		Aliases: []string{"revoke"},
		Short:   "Revoke a token at once",
		Long: `Delete revokes a token at once, on all servers. You can give its ID or the whole token. For a while,
novaplan token list still shows it as revoked.

Its sessions, console links, access keys and unused join tokens end with it. Delete lists the tokens and
other credentials that stem from it. They stay valid unless you add -derived.`,
		Example: "  novaplan token delete 3f9a1c2b7d10",
		Args:    cli.OneArg("the id of a token; `novaplan token list` shows them"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return connect.WithServer(cmd.Context(), c, func(s *connect.Session) error {
				revoked, err := r.on(s).Token(cmd.Context(), tokenID(args[0]))
				if err != nil {
					return err
				}
				c.Notef("Revoked.")
				return r.report(c, revoked)
			})
		},
	})
}
