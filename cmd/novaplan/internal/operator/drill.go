package operator

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/archive"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/config"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
)

const drillLong = `Drill tries whether a saved record would bring the servers back; of a folder it takes the newest.
It begins a cluster with it in a temporary folder, without a network, reads its specs and opens their secrets.
With -hosts it also looks at the hosts, as a plan does, and says what has happened there since.

No server is needed or asked, and nothing is changed. The exit code is 1 when a check fails.`

func newSnapshotDrill(c *cli.Context) *cobra.Command {
	d := drill{cli: c}
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "drill FILE|FOLDER",
		Short: "Try a restore, and change nothing",
		Long:  drillLong,
		Example: `  novaplan operator snapshot drill fleet.snapshot
  novaplan operator snapshot drill /var/backups/novaplan -key secrets.key -max-age 2h -hosts`,
		Args: cli.OneArg("a saved record, or a folder of them"),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if d.maxAge < 0 {
				return cli.UsageError(cmd, fmt.Sprintf("-max-age %s: want a time such as 2h", d.maxAge))
			}
			if d.file, err = archive.Newest(args[0]); err != nil {
				return err
			}
			report := d.run(cmd.Context())
			if err := cmd.Context().Err(); err != nil {
				return err
			}
			if asJSON {
				err = render.WriteJSON(c.Out, report)
			} else {
				err = report.write(c.Out)
			}
			if err == nil && !report.Passed {
				return cli.ExitCode(cli.ExitFailure)
			}
			return err
		},
	}
	cmd.Flags().StringVar(&d.key, "key", "", "`FILE` with the key of secrets: the copy that you would restore with")
	cmd.Flags().StringVar(&d.images, "images", "", "`FOLDER` with your backup of uploaded-images, to check its files")
	cmd.Flags().Var((*config.Period)(&d.maxAge), "max-age", "fail when the archive is older, such as 2h")
	cmd.Flags().BoolVar(&d.hosts, "hosts", false, "look at the hosts too, and compare their guests with the archive")
	cmd.Flags().StringVar(&d.simDir,
		"sim-dir", "", "for -hosts when they are simulated: the server's sim_dir, a `FOLDER`")
	cmd.Flags().BoolVar(&asJSON, "json", false, "as one JSON document")
	return cmd
}

func (r *drillReport) write(out io.Writer) error {
	const mostDetails = 10
	var table render.Table
	for _, check := range r.Checks {
		table.Row(check.Name, check.Result, render.Printable(check.Summary))
		for i, line := range check.Detail {
			if i == mostDetails {
				table.Row("", "", fmt.Sprintf("and %d more; -json has all", len(check.Detail)-i))
				break
			}
			table.Row("", "", render.Printable(line))
		}
	}
	verdict := "failed"
	if r.Passed {
		verdict = "passed"
	}
	_, err := fmt.Fprintf(out, "%s\n%s\nThe drill %s. Nothing was changed.\n",
		render.Printable(r.File), table.String(), verdict)
	return err
}
