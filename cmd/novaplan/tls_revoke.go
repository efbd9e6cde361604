package main

import (
	"fmt"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/pki"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
)

func newCertRevoke(c *cli.Context) *cobra.Command {
	var name string
	var r revocation
	cmd := &cobra.Command{
		Use:   "revoke FILE|SERIAL",
		Short: "Revoke a certificate at once, at all servers",
		Long: `Revoke ends a certificate early, such as that of a lost laptop. All servers refuse it from then on, and
close its connections. This can't be undone. novaplan tls cert show prints a certificate's serial number.

The unused join tokens that were made under the certificate's name end too. Revoke lists the tokens and
other credentials that stem from that name. They stay valid unless you add -derived.

If the certificate is that of a server which renews its own, all its earlier and later certificates end too. To take a
server out of the cluster, use novaplan operator raft delete.

Clients don't learn of revocations, so the thief of a server's key can still pose as a server to them. In that case,
replace the authority as docs/servers/archives.md says.`,
		Example: `  novaplan tls cert revoke client-alice.pem
  novaplan tls cert revoke 3f9a1c2b7d10 -name alice`,
		Args: cli.OneArg("the file of a certificate, or its serial number"),
		RunE: func(cmd *cobra.Command, args []string) error {
			revoked, err := readRevocation(args[0], name)
			if err != nil {
				return cli.UsageError(cmd, err.Error())
			}
			if revoked.Name == "" && r.derived {
				return cli.UsageError(cmd, "-derived finds credentials by the certificate's name: give it with -name")
			}
			return connect.WithServer(cmd.Context(), c, func(s *connect.Session) error {
				result, err := r.on(s).Certificate(cmd.Context(), revoked)
				if err != nil {
					return err
				}
				fmt.Fprintf(c.Out, "Certificate %s is revoked.\n", revoked.Serial)
				if revoked.Name == "" {
					c.Notef("To find the tokens that its holder has made, repeat this with -name.")
				}
				return r.report(c, result)
			})
		},
	}
	cmd.Flags().StringVar(&name, "name", "", "record this `NAME` as the holder, if you give only a serial number")
	return r.addFlag(cmd)
}

// readRevocation builds a revocation from a certificate file, or from a serial number and a name.
func readRevocation(fileOrSerial, name string) (wire.Revocation, error) {
	if _, err := os.Stat(fileOrSerial); err == nil {
		certs, err := pki.ReadCertificates(fileOrSerial)
		if err != nil {
			return wire.Revocation{}, err
		}
		if certs[0].IsCA {
			return wire.Revocation{}, fmt.Errorf("%s is an authority: to replace it, see docs/servers/archives.md",
				fileOrSerial)
		}
		id, err := pki.FromCertificate(certs[0])
		if err != nil {
			return wire.Revocation{}, fmt.Errorf("%s: %w", fileOrSerial, err)
		}
		return wire.Revocation{
			Serial: state.SerialForm(pki.Serial(certs[0])), Name: id.Name, Role: string(id.Role),
			Expires: certs[0].NotAfter,
		}, nil
	}
	serial := state.SerialForm(fileOrSerial)
	if serial == "" {
		return wire.Revocation{}, fmt.Errorf("%s is neither a file nor a serial number, which is hexadecimal",
			fileOrSerial)
	}
	return wire.Revocation{Serial: serial, Name: name}, nil
}

func newCertRevoked(c *cli.Context) *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "revoked",
		Short: "List the certificates that were revoked",
		Args:  cli.MaxArgs(0, "no argument"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return connect.WithServer(cmd.Context(), c, func(s *connect.Session) error {
				list, err := s.RevokedCertificates(cmd.Context())
				if err != nil {
					return err
				}
				if asJSON {
					return render.WriteJSON(c.Out, list)
				}
				table := c.Layout().Table()
				table.Row("SERIAL", "NAME", "ROLE", "REVOKED", "BY", "UNTIL")
				for _, r := range list.Certificates {
					until := "not known"
					if !r.Expires.IsZero() {
						until = r.Expires.UTC().Format(time.DateOnly)
					}
					table.Row(r.Serial, render.Printable(r.Name), r.Role, r.Revoked.Local().Format(render.TimeFormat),
						render.Printable(r.By), until)
				}
				_, err = fmt.Fprint(c.Out, table.String())
				return err
			})
		},
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "print one JSON document")
	return cmd
}
