package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/setup"
)

const serverAuthorizeLong = `Authorize lets all servers log in to hosts. Run it as an admin on a machine from which you
reach the hosts over SSH. Name each host as its uri does. Without arguments, it takes the hosts of the applied spec.

For each host, it logs in with your own ssh and adds the servers' key to that user's authorized_keys. It then has the
servers trust the keys that the host shows over this connection. If your ssh doesn't know the host yet, it asks you to
confirm the fingerprint. Run it again after you reinstall a host.

This needs servers that novaplan server init has set up from the Debian package.`

func newServerAuthorize(c *cli.Context) *cobra.Command {
	var forget bool
	cmd := &cobra.Command{
		Use:     "authorize [USER@HOST[:PORT]...]",
		Short:   "Let the servers log in to hosts over SSH",
		Long:    serverAuthorizeLong,
		Example: "  novaplan server authorize root@kvm1 root@kvm2\n  novaplan server authorize -forget kvm2",
		RunE: func(cmd *cobra.Command, hosts []string) error {
			if forget && len(hosts) == 0 {
				return cli.UsageError(cmd, "name the hosts that the servers are to forget")
			}
			return connect.WithServerOrSocket(cmd.Context(), c, func(s *connect.Session) error {
				access, err := s.SSHAccess(cmd.Context())
				if err != nil {
					return err
				}
				if len(hosts) == 0 {
					if hosts = access.URIs; len(hosts) == 0 {
						return cli.UsageError(cmd, "the servers know no SSH hosts yet: name them, such as root@kvm1")
					}
				}
				var failed []error
				for _, host := range hosts {
					if err := authorizeHost(cmd.Context(), c, s, host, access.PublicKey, forget); err != nil {
						failed = append(failed, fmt.Errorf("%s: %w", host, err))
					}
				}
				return errors.Join(failed...)
			})
		},
	}
	cmd.Flags().BoolVar(&forget, "forget", false, "stop trusting these hosts' keys; nothing changes on the hosts")
	return cmd
}

func authorizeHost(ctx context.Context, c *cli.Context, s *connect.Session, host, key string, forget bool) error {
	login, err := setup.ParseSSHLogin(host)
	if err != nil {
		return err
	}
	if forget {
		if err := s.TrustHost(ctx, wire.HostKeys{Host: login.KnownAs(), Keys: []string{}}); err != nil {
			return err
		}
		_, err = fmt.Fprintf(c.Out, "The servers have forgotten the keys of %s.\n", login.KnownAs())
		return err
	}
	if login.User == "" {
		return errors.New("name the user, here and in the host's uri, as in root@" + login.Host +
			"; without one, the servers log in as novaplan")
	}
	keys, fingerprints, err := setup.Authorize(ctx, login, key, c.Err)
	if err == nil {
		err = s.TrustHost(ctx, keys)
	}
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(c.Out, "%s admits the servers as %s. They trust its keys:\n  %s\n",
		keys.Host, login.User, strings.Join(fingerprints, "\n  "))
	return err
}
