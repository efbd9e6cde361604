package main

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cmd/novaplan/render"
)

const drillLong = `Drill tries whether a saved record would bring the servers back; of a folder it takes the newest.
It begins a cluster with it in a temporary folder, without a network, reads its specs and opens their secrets.
With -hosts it also looks at the hosts, as a plan does, and says what has happened there since.

No server is needed or asked, and nothing is changed. The exit code is 1 when a check fails.`

func newSnapshotDrill(c *cli) *cobra.Command {
	var d drill
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "drill FILE|FOLDER",
		Short: "Try a restore, and change nothing",
		Long:  drillLong,
		Example: `  novaplan operator snapshot drill fleet.snapshot
  novaplan operator snapshot drill /var/backups/novaplan -key secrets.key -max-age 2h -hosts`,
		Args: exactly("a saved record, or a folder of them"),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if d.maxAge < 0 {
				return usage(cmd, fmt.Sprintf("-max-age %s: want a time such as 2h", d.maxAge))
			}
			if d.file, err = newestArchive(args[0]); err != nil {
				return err
			}
			report := d.run(cmd.Context())
			if err := cmd.Context().Err(); err != nil {
				return err
			}
			if asJSON {
				err = writeJSON(c.Out, report)
			} else {
				err = report.write(c.Out)
			}
			if err == nil && !report.Passed {
				return exit(exitError)
			}
			return err
		},
	}
	cmd.Flags().StringVar(&d.key, "key", "", "`FILE` with the key of secrets: the copy that you would restore with")
	cmd.Flags().Var((*period)(&d.maxAge), "max-age", "fail when the archive is older, such as 2h")
	cmd.Flags().BoolVar(&d.hosts, "hosts", false, "look at the hosts too, and compare their guests with the archive")
	cmd.Flags().StringVar(&d.simDir,
		"sim-dir", "", "for -hosts when they are simulated: the server's sim_dir, a `FOLDER`")
	cmd.Flags().BoolVar(&asJSON, "json", false, "as one JSON document")
	return cmd
}

// newestArchive returns path itself, or of a folder its newest archive. The time in a name counts before that of the
// file, which a copy doesn't keep.
func newestArchive(path string) (string, error) {
	if info, err := os.Stat(path); err != nil {
		return "", fmt.Errorf("%s: %w", path, errorOf(err))
	} else if !info.IsDir() {
		return path, nil
	}
	entries, err := os.ReadDir(path)
	if err != nil {
		return "", err
	}
	var name string
	var newest time.Time
	for _, entry := range entries {
		info, err := entry.Info()
		if err != nil || info.IsDir() || filepath.Ext(entry.Name()) != archiveExtension {
			continue // after an error: the server has just deleted it
		}
		stamp, _, _ := strings.Cut(entry.Name(), "-")
		at, err := time.Parse(archiveStamp, stamp)
		if err != nil {
			at = info.ModTime()
		}
		if at.After(newest) {
			name, newest = entry.Name(), at
		}
	}
	if name == "" {
		return "", fmt.Errorf("%s has no file *%s: name an archive, or the dir of a server's archive block",
			path, archiveExtension)
	}
	return filepath.Join(path, name), nil
}

func (r *drillReport) write(out io.Writer) error {
	const mostDetails = 10
	var table render.Table
	for _, check := range r.Checks {
		table.Row(check.Name, check.Result, printable(check.Summary))
		for i, line := range check.Detail {
			if i == mostDetails {
				table.Row("", "", fmt.Sprintf("and %d more; -json has all", len(check.Detail)-i))
				break
			}
			table.Row("", "", printable(line))
		}
	}
	verdict := "failed"
	if r.Passed {
		verdict = "passed"
	}
	_, err := fmt.Fprintf(out, "%s\n%s\nThe drill %s. Nothing was changed.\n",
		printable(r.File), table.String(), verdict)
	return err
}
