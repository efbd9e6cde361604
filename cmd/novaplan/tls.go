package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/pki"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
)

// newTLS returns the tls command with its subcommands.
func newTLS(c *cli.Context) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "tls",
		Short: "Make and revoke certificates for servers and clients",
		Long: `TLS makes certificates by hand. Servers from novaplan server init and join don't need that, because they
get and renew their own.

One authority signs all certificates of a fleet. Keep its key, ca-key.pem, where only you can read it. Each server gets
ca.pem and a certificate with its key. People and programs get ca.pem, and a token or a certificate with a role.`,
		Example: `  novaplan tls ca create                                  # once per fleet: ca.pem, ca-key.pem
  novaplan tls cert create -server alpha -dns alpha.example.org -ip 10.0.0.1
  novaplan tls cert create -client alice -role operator
  novaplan tls cert show server-alpha.pem                 # who, which role, until when`,
		Args: cli.NoSubcommand,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	authority := &cobra.Command{
		Use: "ca", Short: "Make or export a certificate authority", Args: cli.NoSubcommand, RunE: cmd.RunE,
	}
	authority.AddCommand(newCACreate(c), newCABrowser(c), newCAExport(c))
	cert := &cobra.Command{
		Use: "cert", Short: "Make, show and revoke certificates", Args: cli.NoSubcommand, RunE: cmd.RunE,
	}
	cert.AddCommand(newCertCreate(c), newCertShow(c), newCertRevoke(c), newCertRevoked(c))
	cmd.AddCommand(authority, cert)
	return cmd
}

// pemFlags are the flags of the commands that write certificates.
type pemFlags struct {
	dir   string
	days  int
	force bool
}

func (f *pemFlags) add(cmd *cobra.Command, life time.Duration) {
	cmd.Flags().StringVar(&f.dir, "dir", ".", "keep the authority and the new files in the folder `DIR`")
	cmd.Flags().IntVar(&f.days, "days", int(life/day), "make it valid for `N` days")
	cmd.Flags().BoolVar(&f.force, "force", false, "overwrite files that already exist")
}

const day = 24 * time.Hour

func (f *pemFlags) lifetime(cmd *cobra.Command) (time.Duration, error) {
	const longest = 100 * 365
	if f.days < 1 || f.days > longest {
		return 0, cli.UsageError(cmd, fmt.Sprintf("-days %d: want 1 to %d", f.days, longest))
	}
	return time.Duration(f.days) * day, nil
}

// write writes a certificate and its key, and prints their paths.
func (f *pemFlags) write(c *cli.Context, pair pki.Pair, cert, key string) error {
	cert, key = filepath.Join(f.dir, cert), filepath.Join(f.dir, key)
	write := pair.WriteNew
	if f.force {
		write = pair.Overwrite
	}
	if err := os.MkdirAll(f.dir, 0o700); err != nil {
		return err
	}
	err := write(cert, key)
	if errors.Is(err, pki.ErrExists) {
		return &wire.Error{Code: "exists", Message: err.Error(), Detail: []string{
			"Nothing was written. Use another -dir, or -force to replace it: " +
				"what was made with the old one then no longer",
			"fits a new authority; a renewed certificate of the same authority takes the old one's place without " +
				"a restart.",
		}}
	}
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(c.Out, "%s  certificate, valid until %s\n%s  key, mode 0600\n",
		cert, pair.Cert.NotAfter.Format(time.DateOnly), key)
	return err
}
