package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/names"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/planning"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/secrets"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/spec"
)

func newTakeover(c *cli.Context) *cobra.Command {
	var flags planning.Source
	var approve bool
	var gone, use []string
	cmd := &cobra.Command{
		Use:   "takeover [DIR]",
		Short: "Rebuild a lost record from what runs on the hosts",
		Long: `Takeover rebuilds the fleet's record when the .novaplan folder is lost or out of date. It claims the
hosts of the spec, and reads what novaplan has noted on their guests and in their pools. Guests keep
running. It lists any files that it can't account for, and leaves them alone.

Make sure first that no other novaplan manages these hosts, because takeover locks it out.

If a host doesn't answer, it may hold guests that the new record lacks. So novaplan creates nothing new
until you repeat the takeover with that host answering. If the host is off for good or holds no guests
of this fleet, name it with -host-gone, and do so in later takeovers too. Name a host that is no longer
in the spec by its address, such as host.kvm3.

If a volume has two files, a note names both. Repeat the takeover with -use to give the volume the other
one, while no guest has it. Neither file is deleted.`,
		Example: "  novaplan takeover\n  novaplan takeover -host-gone kvm2\n  novaplan takeover -host-gone host.kvm3\n" +
			"  novaplan takeover -use kvm2:/srv/vms/np-7be1f6c2-volume.qcow2",
		Args: cli.MaxArgs(1, "one folder"),
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx := cmd.Context()
			p, err := planning.Load(ctx, c, cli.DirArg(args), &flags, "takeover")
			if err != nil {
				return err
			}
			addresses, err := hostAddresses(p.Spec, gone)
			if err != nil {
				return err
			}
			if !approve {
				if err := confirmTakeover(ctx, c, p.Spec, gone); err != nil {
					return err
				}
			}
			p.Session, err = connect.OpenWriter(ctx, p.Location, cluster.Options{Fleet: p.Spec.Fleet},
				reconcile.Options{})
			if err != nil {
				return err
			}
			defer p.Session.Close()
			if err := p.PrepareRequest(ctx, secrets.ForTakeover); err != nil {
				return err
			}
			p.Session.WidenToFleet()
			s, err := p.Session.Takeover(ctx,
				wire.TakeoverRequest{Spec: p.Request.Spec, Gone: addresses, Use: use, By: cli.UserAtHost()})
			if err != nil {
				return err
			}
			return showTakeover(c, s)
		},
	}
	addSourceFlags(cmd, &flags)
	cmd.Flags().StringArrayVar(&gone, "host-gone", nil,
		"confirm that this silent `HOST` is off for good or holds no guests of this fleet; repeatable")
	cmd.Flags().StringArrayVar(&use, "use", nil, "give its volume this `FILE` instead of another one; repeatable")
	cmd.Flags().BoolVar(&approve, "auto-approve", false, "go ahead without asking for confirmation")
	return cmd
}

// showTakeover prints what a takeover has found, of all stacks.
func showTakeover(c *cli.Context, s *wire.Status) error {
	for _, left := range s.LeftAlone {
		c.Notef("Warning: %s.", left)
	}
	c.Notef("Taken over. `novaplan plan` shows what differs from the spec.\n")
	noteTenants(c, s)
	c.Selected = ""
	return showStatus(c, s, "table")
}

// noteTenants names the stacks whose guests a takeover has found. Their specs are not on the hosts.
func noteTenants(c *cli.Context, s *wire.Status) {
	tenants := map[string]bool{}
	for i := range s.Instances {
		tenants[spec.Address(s.Instances[i].Address).Tenant()] = true
	}
	if delete(tenants, ""); len(tenants) > 0 {
		c.Notef("Apply this folder, and then those of the other stacks: %s.\n",
			strings.Join(slices.Sorted(maps.Keys(tenants)), ", "))
	}
}

// confirmTakeover states the risks of a takeover and asks for approval.
func confirmTakeover(ctx context.Context, c *cli.Context, s *spec.Spec, gone []string) error {
	names := make([]string, len(s.Hosts))
	for i := range s.Hosts {
		names[i] = s.Hosts[i].Name
	}
	c.Notef("If a host has a new machine, the previous one must be off, or its guests will run twice.")
	if len(gone) > 0 {
		c.Notef("What ran on %s counts as gone: it may be created again elsewhere. If it still runs, "+
			"it runs twice then.", strings.Join(gone, ", "))
	}
	return c.Confirm(ctx, "Take over %s (%s) for fleet %q? Whatever else manages them is locked out.",
		render.Count(len(names), "host"), strings.Join(names, " "), s.Fleet)
}

// hostAddresses resolves host names to addresses. A host that is no longer in the spec must be given by its address.
func hostAddresses(s *spec.Spec, words []string) ([]string, error) {
	var addresses []string
	for _, name := range words {
		address := ""
		if a, err := names.ParseAddress(name); err == nil && a.Kind() == "host" {
			address = string(a)
		}
		for i := range s.Hosts {
			if s.Hosts[i].Name == name {
				address = string(s.Hosts[i].Address)
			}
		}
		if address == "" {
			return nil, fmt.Errorf("-host-gone %s: the spec has no such host; "+
				"one that left it is named by its address, like host.kvm2", name)
		}
		addresses = append(addresses, address)
	}
	return addresses, nil
}
