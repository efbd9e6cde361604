package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/planning"
	"github.com/novaplan/novaplan/cmd/novaplan/render"
)

func newDoctor(c *cli.Context) *cobra.Command {
	var flags planning.Source
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "doctor [DIR]",
		Short: "Check the hosts, and say how to mend what is wrong",
		Long: `Doctor checks every host: whether it answers, versions, virtualisation, pools, networks, lock manager, CPU
baseline, claim; and between each two hosts the login and ports of a migration. For each failure it
shows the command that mends it. Nothing is changed.`,
		Example: "  novaplan doctor\n  novaplan doctor -json",
		Args:    cli.MaxArgs(1, "one folder"),
		RunE: func(cmd *cobra.Command, args []string) error {
			p, err := planning.OpenWithRequest(cmd.Context(), c, cli.DirArg(args), &flags, "doctor")
			if err != nil {
				return err
			}
			defer p.Session.Close()
			r, err := p.Session.Doctor(cmd.Context(), wire.DoctorRequest{Spec: p.Request.Spec})
			if err != nil {
				return err
			}
			names, err := hostNames(cmd.Context(), p)
			if err != nil {
				return err
			}
			if asJSON {
				err = render.WriteJSON(c.Out, r)
			} else {
				err = render.Doctor(c.Out, r, names, render.Options{Palette: c.Palette(c.Out)})
			}
			if err == nil && r.Failed() > 0 {
				return cli.ExitCode(cli.ExitFailure)
			}
			return err
		},
	}
	addSourceFlags(cmd, &flags)
	cmd.Flags().BoolVar(&asJSON, "json", false, "as one JSON document")
	return cmd
}

// hostNames maps host addresses to names, from the local spec or else from the spec in force.
func hostNames(ctx context.Context, p *planning.Proposal) (map[string]string, error) {
	names := map[string]string{}
	for i := range p.Spec.Hosts {
		names[string(p.Spec.Hosts[i].Address)] = p.Spec.Hosts[i].Name
	}
	if p.Folder != nil {
		return names, nil
	}
	s, err := p.Session.Status(ctx, wire.StatusRequest{})
	if err != nil {
		return nil, err
	}
	for i := range s.Hosts {
		names[s.Hosts[i].Address] = s.Hosts[i].Name
	}
	return names, nil
}
