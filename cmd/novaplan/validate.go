package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cmd/novaplan/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/images"
	"github.com/novaplan/novaplan/cmd/novaplan/render"
	"github.com/novaplan/novaplan/cmd/novaplan/specdir"
	"github.com/novaplan/novaplan/spec/lang"
)

func newValidate(c *cli.Context) *cobra.Command {
	var flags specdir.Loader
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "validate [DIR]",
		Short: "Check the spec; no host is asked",
		Long: "Validate loads the spec in a folder and reports every mistake in one run, " +
			"also in the format of local\nimages that are there. No host is asked, nothing is written.",
		Example: `  novaplan validate
  novaplan validate -json examples/quickstart   # for editors`,
		Args: cli.MaxArgs(1, "one folder"),
		RunE: func(cmd *cobra.Command, args []string) error {
			evaluate := flags.Evaluate
			if asJSON {
				evaluate = flags.EvaluateForJSON
			}
			folder, diags, err := evaluate(cmd.Context(), c, cli.DirArg(args))
			if err != nil {
				return err
			}
			if !diags.HasErrors() {
				diags = diags.Extend(images.CheckHeaders(folder))
			}
			if asJSON {
				if err := lang.WriteJSON(c.Out, diags, folder.Files); err != nil {
					return err
				}
				if diags.HasErrors() {
					return cli.ExitCode(cli.ExitFailure)
				}
				return nil
			}
			if err := c.PrintDiagnostics(folder, diags); err != nil {
				return err
			}
			s := folder.Spec
			_, err = fmt.Fprintf(c.Out, "The spec is valid: %s, %s.\n",
				render.Count(len(s.Hosts), "host"), render.Count(len(s.Instances), "instance"))
			return err
		},
	}
	addLoaderFlags(cmd, &flags)
	cmd.Flags().BoolVar(&asJSON, "json", false, "as one JSON document on standard output")
	return cmd
}
