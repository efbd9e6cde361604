package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/planning"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
)

func newExplain(c *cli.Context) *cobra.Command {
	var flags planning.Source
	var format string
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "explain ADDRESS [DIR]",
		Short: "Say why an instance is where it is, or where it would go",
		Long: `Explain shows why a guest is on its host, or where the plan would put it. It lists which hosts were
ruled out and why, which of them came closest, and how the remaining hosts were scored.

For a guest that stays where it is, you see what the scheduler knew when it chose the host. -o wide adds
what it would choose now.` + nameHelp,
		Example: `  novaplan explain web-2
  novaplan explain 'instance.db["standby"]' -o wide`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return cli.UsageError(cmd, "explain wants an address, such as instance.web[0]")
			}
			return cli.MaxArgs(2, "an address and a folder")(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if asJSON {
				format = "json"
			}
			if format != "table" && format != "wide" && format != "json" {
				return cli.UsageError(cmd, fmt.Sprintf("-o %s: want table, wide or json", format))
			}
			in := flags.Names(cmd.Context(), c, cli.DirArg(args[1:]), "explain", args[0])
			m, err := in.Guests().FindOne(args[0])
			if err != nil {
				return err
			}
			found := m.Planned // The plan that is explained is that of the files.
			c.NoteAddress(string(found))
			c.Guests = []string{string(found)}
			p, err := planning.OpenWithRequest(cmd.Context(), c, cli.DirArg(args[1:]), &flags, "explain")
			if err != nil {
				return err
			}
			defer p.Session.Close()
			address := p.Session.Qualify(string(found))
			e, err := p.Session.Explain(cmd.Context(), wire.ExplainRequest{Spec: p.Request.Spec, Address: address})
			if err != nil {
				return suggestAddress(cmd.Context(), c, p, &flags, address, err)
			}
			if format == "json" {
				return render.WriteJSON(c.Out, e)
			}
			return render.Explain(c.Out, render.Local(c.Tenant, e),
				render.Options{Palette: c.Palette(c.Out), Terminal: c.Layout().Terminal, Wide: format == "wide",
					Confined: c.Confined})
		},
	}
	addSourceFlags(cmd, &flags)
	cmd.Flags().BoolVar(&asJSON, "json", false, "print JSON, as -o json does")
	cmd.Flags().StringVarP(&format, "output", "o", "table", "print in this `FORMAT`: table, wide or json")
	return cmd
}
