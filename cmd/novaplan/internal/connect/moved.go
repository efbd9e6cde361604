package connect

import (
	"os"
	"slices"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
)

// checkNotMoved returns a *cluster.MovedError if the record was moved to servers. The remaining copy is outdated, so it
// isn't read either.
func (l Location) checkNotMoved() error {
	if to, moved := cluster.MovedTo(l.RecordDir()); moved && l.Server == nil {
		return &cluster.MovedError{Dir: l.RecordDir(), Endpoint: to}
	}
	return nil
}

// CheckMoved returns a *cluster.MovedError if no server is named, and the record of a command's folder was moved to
// servers. That folder is the first among args, or else the working directory.
func CheckMoved(c *cli.Context, args []string) error {
	dir := "."
	if i := slices.IndexFunc(args, isDir); i >= 0 {
		dir = args[i]
	}
	return Locate(c, dir, false, "").checkNotMoved()
}

func isDir(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}
