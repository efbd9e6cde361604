package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/planning"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
)

func newDoctor(c *cli.Context) *cobra.Command {
	var flags planning.Source
	var asJSON, all bool
	cmd := &cobra.Command{
		Use:   "doctor [DIR]",
		Short: "Check the hosts and servers, and say how to mend what is wrong",
		Long: `Doctor checks that each host is set up to run guests: that it answers, and that libvirt, KVM, its pools,
its networks, its clock and SELinux or AppArmor are in order. It also tries the logins and ports that
hosts need to migrate guests to each other. For each problem it shows how to mend it.

With several servers, each one also tries the hosts, fence devices, backup folders and buckets, because
any of them may come to lead.

Doctor makes small test files and domains, and removes them again. It doesn't touch your guests or their
disks, and switches nothing off. It exits with 1 if a check fails.`,
		Example: "  novaplan doctor\n  novaplan doctor -json",
		Args:    cli.MaxArgs(1, "one folder"),
		RunE: func(cmd *cobra.Command, args []string) error {
			p, err := planning.OpenWithRequest(cmd.Context(), c, cli.DirArg(args), &flags, "doctor")
			if err != nil {
				return err
			}
			defer p.Session.Close()
			if tenant := p.Session.Tenant; tenant != "" {
				return planning.HostStackOnlyError("doctor", tenant)
			}
			p.Session.WidenToFleet()
			done := p.Session.ShowWait("check the hosts")
			r, err := p.Session.Doctor(cmd.Context(), wire.DoctorRequest{Spec: p.Request.Spec})
			done()
			if err != nil {
				return err
			}
			names, err := hostNames(cmd.Context(), p)
			if err != nil {
				return err
			}
			switch options := c.Layout(); {
			case asJSON:
				err = render.WriteJSON(c.Out, r)
			case all:
				err = render.Doctor(c.Out, r, names, options)
			default:
				err = render.DoctorSummary(c.Out, r, names, options)
			}
			if err == nil && r.Failed() > 0 {
				return cli.ExitCode(cli.ExitFailure)
			}
			return err
		},
	}
	addSourceFlags(cmd, &flags)
	cmd.Flags().BoolVar(&asJSON, "json", false, "print the checks as one JSON document")
	cmd.Flags().BoolVar(&all, "all", false, "list every host, also in a fleet of more than 12")
	return cmd
}

// hostNames maps host addresses to names, from the local spec or else from the applied spec.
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
