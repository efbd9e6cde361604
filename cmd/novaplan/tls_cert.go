package main

import (
	"crypto/x509"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/pki"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/internal/phrase"
)

// certFlags are the flags of cert create.
type certFlags struct {
	pemFlags
	server, client, role string
	stack                string
	dns, ips             []string
	ca, caKey            string
}

func newCertCreate(c *cli.Context) *cobra.Command {
	var flags certFlags
	cmd := &cobra.Command{
		Use:   "create",
		Short: "Make a certificate and its key, signed by the authority",
		Long: `Create makes a certificate for a server or for a client. A server's certificate needs the names and
addresses that clients call it by; localhost is always included. A client's certificate has a role: a viewer reads and
plans, an operator also applies, and an admin also manages tokens and members.

To renew a certificate, create it again with -force. It keeps the names and addresses of the file that it replaces;
delete that first to drop one. Servers read the new files without a restart.`,
		Example: `  novaplan tls cert create -server alpha -dns alpha.example.org -ip 10.0.0.1
  novaplan tls cert create -client ci -role viewer -days 90
  novaplan tls cert create -client ann -role operator -stack shop`,
		Args: cli.MaxArgs(0, "no arguments"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			req, err := flags.request(cmd)
			if err != nil {
				return err
			}
			authority, err := flags.loadAuthority()
			if err != nil {
				return err
			}
			return flags.issue(c, authority, req)
		},
	}
	flags.add(cmd, pki.CertificateLife)
	cmd.Flags().StringVar(&flags.server, "server", "", "make a certificate for the server `NAME`")
	cmd.Flags().StringVar(&flags.client, "client", "", "make a client's certificate for the person or program `NAME`")
	cmd.Flags().StringVar(&flags.role, "role", "", "give the client this `ROLE`: viewer, operator or admin")
	cmd.Flags().StringVar(&flags.stack, "stack", "", "limit a viewer or an operator to the stack with this `NAME`")
	cmd.Flags().StringArrayVar(&flags.dns, "dns", nil,
		"include this DNS `NAME`, by which clients reach the server; repeatable")
	cmd.Flags().StringArrayVar(&flags.ips, "ip", nil,
		"include this IP `ADDRESS`, at which clients reach the server; repeatable")
	flags.addAuthority(cmd)
	return cmd
}

// issue writes a certificate. That of a server keeps the names of the one that it replaces.
func (f *certFlags) issue(c *cli.Context, authority *pki.Authority, req pki.Request) error {
	base := "client-" + req.Name
	var kept []string
	if req.Role == pki.Server {
		base = "server-" + req.Name
		if old, err := pki.ReadCertificates(filepath.Join(f.dir, base+".pem")); err == nil && f.force {
			kept = slices.DeleteFunc(pki.OutsideNames(old[0]), func(name string) bool { return !addName(&req, name) })
		}
	}
	pair, err := authority.Issue(req, time.Now())
	if err != nil && len(kept) > 0 {
		return fmt.Errorf("%w (it would keep %s from %s.pem, unless you delete that file)", err,
			phrase.Join(kept, "and"), base)
	} else if err != nil {
		return err
	}
	if err := f.write(c, pair, base+".pem", base+"-key.pem"); err != nil {
		return err
	}
	if len(kept) > 0 {
		fmt.Fprintf(c.Out, "It keeps %s from the certificate that it replaces.\n", phrase.Join(kept, "and"))
	}
	if pair.Cert.NotAfter.Equal(authority.Cert.NotAfter) {
		fmt.Fprintln(c.Out, "It ends early, because its authority does. docs/servers/archives.md says how to replace that.")
	}
	return nil
}

// addName adds a DNS name or an address to a request, and reports whether it is new there.
func addName(req *pki.Request, name string) bool {
	switch ip := net.ParseIP(name); {
	case ip == nil && !slices.Contains(req.DNS, name):
		req.DNS = append(req.DNS, name)
	case ip != nil && !slices.ContainsFunc(req.IPs, ip.Equal):
		req.IPs = append(req.IPs, ip)
	default:
		return false
	}
	return true
}

func (f *certFlags) addAuthority(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.ca, "ca", "", "read the authority's certificate from `FILE` (default DIR/ca.pem)")
	cmd.Flags().StringVar(&f.caKey, "ca-key", "", "read the authority's key from `FILE` (default DIR/ca-key.pem)")
}

func (f *certFlags) request(cmd *cobra.Command) (pki.Request, error) {
	life, err := f.lifetime(cmd)
	if err != nil {
		return pki.Request{}, err
	}
	switch {
	case (f.server == "") == (f.client == ""):
		return pki.Request{}, cli.UsageError(cmd, "say whom it is for: -server NAME, or -client NAME -role ROLE")
	case f.client != "" && f.role == "":
		return pki.Request{}, cli.UsageError(cmd, "-client wants a -role: viewer, operator or admin")
	case f.client != "" && !slices.Contains(pki.ClientRoles(), pki.Role(f.role)):
		return pki.Request{}, cli.UsageError(cmd, fmt.Sprintf("-role %s: want viewer, operator or admin", f.role))
	case f.stack == "" && cmd.Flags().Changed("stack"): // An unset shell variable must not grant the whole fleet.
		return pki.Request{}, cli.UsageError(cmd, "-stack wants a name; leave it out for the whole fleet")
	case f.client != "":
		return pki.Request{Role: pki.Role(f.role), Name: f.client, Stack: f.stack, Life: life}, nil
	case f.stack != "":
		return pki.Request{}, cli.UsageError(cmd, "-stack is for clients; a server serves all stacks")
	case f.role != "":
		return pki.Request{}, cli.UsageError(cmd, "-role is for clients; a server's role is server")
	}
	req := pki.Request{
		Role: pki.Server, Name: f.server, Life: life, DNS: []string{"localhost"},
		IPs: []net.IP{net.IPv4(127, 0, 0, 1), net.IPv6loopback},
	}
	for _, name := range f.dns {
		if net.ParseIP(name) != nil {
			return req, cli.UsageError(cmd, fmt.Sprintf("-dns %s is an address: use -ip", name))
		}
		addName(&req, name)
	}
	for _, text := range f.ips {
		if net.ParseIP(text) == nil {
			return req, cli.UsageError(cmd, fmt.Sprintf("-ip %s is no address: use -dns for names", text))
		}
		addName(&req, text)
	}
	return req, nil
}

func (f *certFlags) loadAuthority() (*pki.Authority, error) {
	cert, key := f.ca, f.caKey
	if cert == "" {
		cert = filepath.Join(f.dir, caFile)
	}
	if key == "" {
		key = filepath.Join(f.dir, caKeyFile)
	}
	authority, err := pki.LoadAuthority(cert, key)
	if err != nil {
		return nil, fmt.Errorf("the authority: %w (novaplan tls ca create makes one; -ca and -ca-key say where it is)",
			err)
	}
	return authority, nil
}

func newCertShow(c *cli.Context) *cobra.Command {
	return &cobra.Command{
		Use:   "show FILE",
		Short: "Say whom a certificate is for, which role it has, and until when",
		Long: `Show prints the holder, role, serial number and expiry of each certificate in a file. It exits with an
error if one of them has expired.`,
		Example: "  novaplan tls cert show server-alpha.pem",
		Args:    cli.OneArg("the file of a certificate"),
		RunE: func(_ *cobra.Command, args []string) error {
			certs, err := pki.ReadCertificates(args[0])
			if err != nil {
				return err
			}
			expired := 0
			for i, cert := range certs {
				if i > 0 {
					fmt.Fprintln(c.Out)
				}
				if err := showCertificate(c, cert, time.Now()); err != nil {
					return err
				}
				if time.Now().After(cert.NotAfter) {
					expired++
				}
			}
			if expired > 0 {
				return cli.ExitCode(cli.ExitFailure)
			}
			return nil
		},
	}
}

func showCertificate(c *cli.Context, cert *x509.Certificate, now time.Time) error {
	w := tabwriter.NewWriter(c.Out, 0, 0, 2, ' ', 0)
	line := func(label, value string) { fmt.Fprintf(w, "%s\t%s\n", label, value) }
	switch id, err := pki.FromCertificate(cert); {
	case cert.IsCA && len(cert.PermittedURIDomains) == 0:
		line("for", "the authority "+cert.Subject.CommonName+", not tied to a fleet")
	case cert.IsCA:
		line("for", "the authority of fleet "+(&pki.Authority{Pair: pki.Pair{Cert: cert}}).Fleet())
	case err != nil:
		line("for", cert.Subject.String()+" (no certificate of novaplan)")
	default:
		line("for", id.Name)
		line("role", string(id.Role))
		line("fleet", id.Fleet)
		if id.Stack != "" {
			line("stack", id.Stack)
		}
		line("signed by", cert.Issuer.CommonName)
	}
	if len(cert.PermittedDNSDomains) > 0 {
		line("domains", strings.Join(cert.PermittedDNSDomains, ", "))
	}
	names := slices.Clone(cert.DNSNames)
	for _, ip := range cert.IPAddresses {
		names = append(names, ip.String())
	}
	if len(names) > 0 {
		line("called", strings.Join(names, ", "))
	}
	line("from", cert.NotBefore.UTC().Format(time.DateTime))
	line("until", cert.NotAfter.UTC().Format(time.DateTime)+validityNote(cert, now))
	line("serial", cert.SerialNumber.Text(16))
	return w.Flush()
}

func validityNote(cert *x509.Certificate, now time.Time) string {
	left := int(cert.NotAfter.Sub(now) / day)
	switch {
	case now.After(cert.NotAfter):
		return " (expired: create it again with -force)"
	case now.Before(cert.NotBefore):
		return " (not valid yet: is the clock right?)"
	case left == 1:
		return " (1 day left)"
	}
	return fmt.Sprintf(" (%d days left)", left)
}
