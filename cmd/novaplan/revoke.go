package main

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/api/client"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
)

// revocation is what the commands that revoke a credential have in common.
type revocation struct{ derived bool }

func (r *revocation) addFlag(cmd *cobra.Command) *cobra.Command {
	cmd.Flags().BoolVar(&r.derived, "derived", false,
		"also revoke the tokens and access keys that stem from it, except the token that you are using")
	return cmd
}

func (r *revocation) on(s *connect.Session) client.Revoker {
	return client.Revoker{Client: s.Client, Derived: r.derived}
}

// report says what has become of the credentials that stem from the revoked one.
func (r *revocation) report(c *cli.Context, revoked *wire.Revoked) error {
	_, err := fmt.Fprint(c.Out, render.Revoked(revoked))
	isRevocable := func(one wire.Credential) bool { return one.Kind != wire.CredentialMember }
	if !r.derived && slices.ContainsFunc(revoked.Remaining, isRevocable) {
		c.Notef("To revoke all of them, except members and the token that you are using, repeat this with -derived.")
	}
	return err
}
