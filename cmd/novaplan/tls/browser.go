package tls

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cmd/novaplan/cli"
)

const caBrowserFile = "ca-browser.crt"

func newCABrowser(c *cli.Context) *cobra.Command {
	var flags certFlags
	var domains []string
	cmd := &cobra.Command{
		Use:   "browser",
		Short: "Write the authority's certificate in a form that browsers accept: " + caBrowserFile,
		Long: `Browser writes ca-browser.crt, which people import as an authority so that their browser trusts the servers.
Browsers don't understand how ca.pem is tied to its fleet, and reject the servers if it is imported instead.
Servers and their certificates stay as they are.

To log in with a client certificate, pack it with its key, and import that file under "Your certificates":

  openssl pkcs12 -export -in client-alice.pem -inkey client-alice-key.pem -out alice.p12`,
		Example: "  novaplan tls ca browser -domain example.org",
		Args:    cli.MaxArgs(0, "no arguments"),
		RunE: func(*cobra.Command, []string) error {
			authority, err := flags.loadAuthority()
			if err != nil {
				return err
			}
			cert, err := authority.BrowserCertificate(domains)
			if err != nil {
				return err
			}
			path := filepath.Join(flags.dir, caBrowserFile)
			if err := os.WriteFile(path, cert, 0o644); err != nil {
				return err
			}
			if len(domains)+len(authority.Cert.PermittedDNSDomains) == 0 {
				c.Warnf("browsers will trust the holder of %s for every web site: limit that with -domain", caKeyFile)
			}
			_, err = fmt.Fprintf(c.Out, "%s  import it into browsers as an authority\n", path)
			return err
		},
	}
	cmd.Flags().StringVar(&flags.dir, "dir", ".", "write to, and find the authority in, `DIR`")
	flags.addAuthority(cmd)
	cmd.Flags().StringArrayVar(&domains, "domain", nil, "trust names in this `DOMAIN` only; again for more")
	return cmd
}
