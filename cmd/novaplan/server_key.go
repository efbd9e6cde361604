package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/hashicorp/hcl/v2"
	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/seal"
)

// checkKey looks whether secrets can be sealed with the key. A server starts without: guests that are there need none.
func (c *serverConfig) checkKey(severity hcl.DiagnosticSeverity) hcl.Diagnostics {
	check := &configCheck{serverConfig: c}
	info, err := os.Stat(c.SecretsKey)
	switch {
	case c.SecretsKey == "", errors.Is(err, fs.ErrPermission): // who checks may be somebody else than who runs it
		return nil
	case err == nil && info.IsDir():
		check.say(severity, "secrets_key", "Not a key", "%s is a folder. Where a file is missing, "+
			"a container's mount makes one: remove it, and put the key there.", c.SecretsKey)
		return check.diags
	}
	switch _, err = seal.LoadFile(c.SecretsKey); {
	case errors.Is(err, seal.ErrNoKey):
		if _, named := c.at["secrets_key"]; named && c.Expect != 1 {
			check.warn("secrets_key", "No key yet", "%s isn't there, and without it specs with secrets are refused. "+
				"Copy it from another member; the first one is made with novaplan server key.", c.SecretsKey)
		} else if c.Expect != 1 {
			check.warn("retry_join", "No key of secrets",
				"Without a key that all members share, specs with user_data or other secrets are refused. "+
					"Make one with novaplan server key -out secrets.key, copy it to every member, and name it here: "+
					"secrets_key = \"secrets.key\".")
		}
	case err != nil && !errors.Is(err, fs.ErrPermission):
		check.say(severity, "secrets_key", "The key of secrets can't be used", "%s.", err)
	}
	return check.diags
}

func newServerKey(c *cli) *cobra.Command {
	var file string
	cmd := &cobra.Command{
		Use:   "key -out FILE",
		Short: "Make the key that the servers' secrets are sealed with",
		Long: `Key makes a random key for secrets_key. All members get the same file, mode 0600, and nobody else: whoever has it and the
record can read the secrets in specs. A single server makes its own. To change it later, see rotate.`,
		Example: "  novaplan server key -out secrets.key",
		Args:    atMost(0, "no arguments: the file is -out"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if file == "" {
				return usage(cmd, "-out wants the file to write")
			}
			if _, err := os.Lstat(file); err == nil {
				return fmt.Errorf("%s exists already: what was sealed with it can't be read with another", file)
			}
			if _, err := seal.LoadOrCreateFile(file); err != nil {
				return err
			}
			_, err := fmt.Fprintf(c.Out, "%s  key, mode 0600\n", file)
			return err
		},
	}
	cmd.AddCommand(newServerRotate(c), newServerKeyShow(c))
	cmd.Flags().StringVar(&file, "out", "", "`FILE` to write")
	return cmd
}
