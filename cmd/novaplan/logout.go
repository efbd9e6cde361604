package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
)

func newLogout(c *cli.Context) *cobra.Command {
	return &cobra.Command{
		Use:     "logout",
		Short:   "Revoke and forget the token that login has saved",
		Example: "  novaplan logout",
		Args:    cli.MaxArgs(0, "no argument; -addr names the server"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			server, files, err := findLogin(cmd, c)
			if err != nil {
				return err
			}
			if server.Token = files.Read(); server.Token == "" {
				c.Notef("No login is saved for this server. Name it as you did for novaplan login.")
				return nil
			}
			api, err := server.Open()
			if err != nil {
				return err
			}
			defer api.Close()
			wait, cancel := context.WithTimeout(cmd.Context(), answerTimeout)
			defer cancel()
			err = api.LogOut(wait)
			if e, ok := errors.AsType[*wire.Error](err); err != nil && !(ok && e.Code == wire.CodeUnauthorized) {
				c.Notef("You are still logged in.")
				return connect.ExplainDialError(err, server)
			}
			if err := files.Remove(); err != nil {
				return err
			}
			_, err = fmt.Fprintln(c.Out, "Logged out.")
			return err
		},
	}
}
