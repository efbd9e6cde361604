package main

import (
	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/internal/server/api"
)

func newOpenAPI(c *cli.Context) *cobra.Command {
	return &cobra.Command{
		Use:    "openapi",
		Short:  "Print the description of the HTTP API, OpenAPI 3.1",
		Args:   cli.MaxArgs(0, "no argument"),
		Hidden: true,
		RunE: func(*cobra.Command, []string) error {
			doc, err := api.Document(version)
			if err == nil {
				_, err = c.Out.Write(doc)
			}
			return err
		},
	}
}
