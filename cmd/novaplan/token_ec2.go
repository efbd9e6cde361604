package main

import (
	"fmt"
	"strings"
	"unicode"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
)

func newTokenEC2(c *cli.Context) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "ec2",
		Short: "Create, list and delete access keys for EC2 clients",
		Long: `An access key lets an EC2 client act on behalf of a token, in one stack. The key has the token's role,
and stops working when the token does. You can manage the keys of your own token. An admin can manage
all keys. See docs/clients/ec2.md.`,
		Example: `  eval "$(novaplan token ec2 create)"`,
		Args:    cli.NoSubcommand,
		RunE:    func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(newAccessKeyCreate(c), newAccessKeyList(c), newAccessKeyRevoke(c))
	return cmd
}

func newAccessKeyCreate(c *cli.Context) *cobra.Command {
	var req wire.AccessKeyRequest
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "create [TOKEN-ID]",
		Short: "Create an access key, and print it for the shell",
		Long: `Create makes an access key for your own token, or for the token that you name. It prints shell
commands that put the key into the environment.`,
		Example: `  eval "$(novaplan token ec2 create)"
  novaplan token ec2 create -stack shop 3f9a1c2b7d10`,
		Args: cli.MaxArgs(1, "the id of a token"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				// An unset shell variable must not stand for the admin's own token.
				req.Token = tokenID(args[0])
				if req.Token == "" {
					return cli.UsageError(cmd, "the token's id is empty; leave it out for your own token")
				}
			}
			return connect.WithServer(cmd.Context(), c, func(s *connect.Session) error {
				key, err := s.CreateAccessKey(cmd.Context(), req)
				if err != nil {
					return err
				}
				if asJSON {
					return render.WriteJSON(c.Out, key)
				}
				c.Notef("Access key %s for %s, %s of stack %s. It ends with token %s.",
					key.ID, render.Printable(key.Name), key.Role, key.Stack, key.Token)
				_, err = fmt.Fprintf(c.Out, "export AWS_ACCESS_KEY_ID=%s\nexport AWS_SECRET_ACCESS_KEY=%s\n",
					shellWord(key.ID), shellWord(key.Secret))
				return err
			})
		},
	}
	cmd.Flags().StringVar(&req.Stack, "stack", "",
		"make the key work in the stack `NAME`, if the token is for the whole fleet")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print one JSON document")
	return cmd
}

// shellWord keeps only letters and digits, which is all that a key has. The shell evaluates what the server has sent.
func shellWord(text string) string {
	return strings.Map(func(r rune) rune {
		if r < unicode.MaxASCII && (unicode.IsLetter(r) || unicode.IsDigit(r)) {
			return r
		}
		return -1
	}, text)
}

func newAccessKeyList(c *cli.Context) *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:     "list",
		Short:   "List the access keys, without their secrets",
		Example: "  novaplan token ec2 list",
		Args:    cli.MaxArgs(0, "no argument"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return connect.WithServer(cmd.Context(), c, func(s *connect.Session) error {
				list, err := s.AccessKeys(cmd.Context())
				switch {
				case err != nil:
					return err
				case asJSON:
					return render.WriteJSON(c.Out, list)
				case len(list.Keys) == 0:
					c.Notef("There are no access keys. `novaplan token ec2 create` makes one.")
					return nil
				}
				table := c.Layout().Table()
				table.Row("KEY", "TOKEN", "NAME", "ROLE", "STACK", "CREATED", "EXPIRES")
				for _, k := range list.Keys {
					table.Row(k.ID, k.Token, render.Printable(k.Name), k.Role, k.Stack,
						k.Created.Local().Format(render.TimeFormat), expiryText(&wire.Token{Expires: k.Expires}))
				}
				_, err = fmt.Fprint(c.Out, table.String())
				return err
			})
		},
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "print one JSON document")
	return cmd
}

func newAccessKeyRevoke(c *cli.Context) *cobra.Command {
	return &cobra.Command{
		Use:     "delete KEY",
		Aliases: []string{"revoke"},
		Short:   "Revoke an access key at once",
		Example: "  novaplan token ec2 delete NP3F9A1C2B7D10K4QZ7M",
		Args:    cli.OneArg("the id of an access key; `novaplan token ec2 list` shows them"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return connect.WithServer(cmd.Context(), c, func(s *connect.Session) error {
				if err := s.RevokeAccessKey(cmd.Context(), args[0]); err != nil {
					return err
				}
				c.Notef("Revoked.")
				return nil
			})
		},
	}
}
