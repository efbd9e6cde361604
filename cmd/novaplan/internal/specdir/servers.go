package specdir

import (
	"os"
	"path/filepath"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/spec/lang"
)

// Servers returns the addresses that the novaplan block in dir names, or nil.
func Servers(c *cli.Context, dir string) ([]string, error) {
	type named struct {
		addresses []string
		err       error
	}
	files, _ := os.ReadDir(dir) // Loading the folder reports that.
	for _, f := range files {
		found := cli.FromFile(c, filepath.Join(dir, f.Name()), func(path string) (n named) {
			n.addresses, n.err = lang.ServersIn(path)
			return n
		})
		if found.addresses != nil || found.err != nil {
			return found.addresses, found.err
		}
	}
	return nil, nil
}
