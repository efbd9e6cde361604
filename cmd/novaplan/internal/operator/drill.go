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

const drillLong = `Drill checks that an archive would bring the servers back. If you name a folder, it takes the newest
archive in it. It starts a cluster from the archive in a temporary folder, reads its specs and opens their secrets. With
-hosts it also reads the hosts, and says what has changed there since.

It needs no server and changes nothing. The exit code is 1 if a check fails.`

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
			d.file, err = archive.Newest(args[0])
			if err != nil {
				return err
			}
			report := d.run(cmd.Context())
			if err := cmd.Context().Err(); err != nil {
				return err
			}
			if asJSON {
				err = render.WriteJSON(c.Out, report)
			} else {
				err = report.write(c.Out, c.Layout())
			}
			if err == nil && !report.Passed {
				return cli.ExitCode(cli.ExitFailure)
			}
			return err
		},
	}
	cmd.Flags().StringVar(&d.key, "key", "",
		"open the secrets with the key in `FILE`, the copy that you would restore with")
	cmd.Flags().StringVar(&d.images, "images", "",
		"check the uploaded images in `FOLDER`, your backup of uploaded-images")
	cmd.Flags().Var((*config.Period)(&d.maxAge), "max-age", "fail if the archive is older than this, such as 2h")
	cmd.Flags().BoolVar(&d.hosts, "hosts", false, "look at the hosts too, and compare their guests with the archive")
	cmd.Flags().StringVar(&d.simDir,
		"sim-dir", "", "with -hosts, find simulated hosts in `FOLDER`, the server's sim_dir")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print one JSON document")
	return cmd
}

func (r *drillReport) write(out io.Writer, o render.Options) error {
	const mostDetails = 10
	table := o.ProseTable()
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
