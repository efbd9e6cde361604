package main

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/names"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/planning"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/spec"
)

const statusHelp = `Status shows the fleet as it is now. It begins with the problems that need attention, each with the
command or edit that solves it. Then it lists the hosts and how full they are, shared pools, guests,
unfinished operations and the trash.

With a server it needs no folder. In a fleet with several stacks it shows the stack of your folder or
credential, and with -all every stack.`

// statusCommand is one run of status.
type statusCommand struct {
	c                           *cli.Context
	flags                       planning.Source
	filter                      guestFilter
	format                      string
	asJSON, withUsage, detailed bool
}

func newStatus(c *cli.Context) *cobra.Command {
	x := &statusCommand{c: c}
	cmd := &cobra.Command{
		Use:   "status [ADDRESS]... [DIR]",
		Short: "Show the hosts, the guests, and what needs attention",
		Long: statusHelp + filterHelp + ` The output and -detailed-exitcode then
cover only those guests and their hosts.`,
		Example: `  novaplan status
  novaplan status -o wide
  novaplan status 'web-*'
  novaplan status -module shop -state '!running'
  novaplan status -all -detailed-exitcode
  novaplan status -o json | jq '.instances[] | select(.state != .wanted)'`,
		RunE: x.run,
	}
	addSourceFlags(cmd, &x.flags)
	x.filter.addFlags(cmd, "host")
	cmd.Flags().BoolVar(&c.AllStacks, "all", false, "include the guests of all stacks")
	cmd.Flags().BoolVar(&x.detailed, "detailed-exitcode", false,
		"exit with 2 if something needs attention, and with 1 for an error")
	cmd.Flags().BoolVar(&x.asJSON, "json", false, "print JSON, as -o json does")
	cmd.Flags().BoolVar(&x.withUsage, "usage", false,
		"also show what the guests really use, as -o wide does; this may take a second")
	cmd.Flags().StringVarP(&x.format, "output", "o", "table", "print in this `FORMAT`: table, wide, json or yaml")
	return cmd
}

func (x *statusCommand) run(cmd *cobra.Command, args []string) error {
	ctx, c := cmd.Context(), x.c
	if x.asJSON {
		x.format = "json"
	}
	if !slices.Contains([]string{"table", "wide", "json", "yaml"}, x.format) {
		return cli.UsageError(cmd, fmt.Sprintf("-o %s: want table, wide, json or yaml", x.format))
	}
	dir, err := x.filter.takeArgs(c, cmd, args)
	if err != nil {
		return err
	}
	c.Guests = x.filter.Guests
	s, err := x.fetch(ctx, dir)
	at := x.flags.Locate(c, dir, "status")
	if refused, ok := errors.AsType[cli.ExitCode](err); ok {
		return x.showApplied(ctx, at, refused)
	}
	if err != nil {
		err = at.RetryStale(ctx, err, func(member *connect.Session) error {
			if err := at.SelectStack(ctx, member); err != nil {
				return err
			}
			s, err = member.WithBackups(x.neededBackups()).Status(ctx, wire.StatusRequest{})
			return err
		})
	}
	if err != nil {
		return err
	}
	if err = x.show(s, x.flags.Names(ctx, c, dir, "status").Files); err == nil && x.detailed && needsAttention(s) {
		return cli.ExitCode(cli.ExitChanges)
	}
	return err
}

// show narrows s to the selected guests, and prints it. files may be nil.
func (x *statusCommand) show(s *wire.Status, files names.Source) error {
	unmatched, err := x.filter.resolve(s, files)
	if err != nil {
		return err
	}
	if len(unmatched) > 0 && x.detailed { // A monitor would take the silence for good news.
		return errors.New(describeUnmatched(unmatched))
	} else if len(unmatched) > 0 {
		x.c.Warnf("%s", describeUnmatched(unmatched))
	}
	total := len(s.Instances) + s.Omitted
	s.Omitted = 0
	x.filter.Narrow(s)
	err = showStatus(x.c, s, x.format)
	if !x.filter.IsZero() && (x.format == "table" || x.format == "wide") {
		if len(s.Instances) == 1 && s.Instances[0].RootDisk != "" {
			x.c.Notef("\nIts root disk is %s on %s; %s copies it into a file.", s.Instances[0].RootDisk,
				s.Instances[0].HostName, advise.Command("download %s disk.qcow2", spec.Address(s.Instances[0].Address)))
		}
		x.c.Notef("\nSelected %d of %s.", len(s.Instances), render.Count(total, "instance"))
	}
	return err
}

func needsAttention(s *wire.Status) bool {
	return slices.ContainsFunc(s.Attention, func(a wire.Attention) bool { return a.Severity != wire.SeverityInfo })
}

// neededBackups returns the backups and snapshots that the format prints: JSON and YAML have all, and tables none.
func (x *statusCommand) neededBackups() wire.BackupFilter {
	if x.format == "json" || x.format == "yaml" {
		return wire.BackupFilter{}
	}
	return connect.NoBackups()
}

// fetch returns the status of the fleet, compared with the spec in dir.
func (x *statusCommand) fetch(ctx context.Context, dir string) (*wire.Status, error) {
	p, err := planning.OpenWithRequest(ctx, x.c, dir, &x.flags, "status")
	if err != nil {
		return nil, err
	}
	defer p.Session.Close()
	defer p.Session.ShowWait("look at the hosts")()
	asked := p.Session.WithBackups(x.neededBackups())
	if len(p.Spec.Moved) == 0 { // The record may have a guest under another address and name than the files.
		asked = asked.About(x.filter.about()...)
	}
	s, err := asked.Status(ctx, wire.StatusRequest{Spec: p.Request.Spec})
	if err != nil || !x.withUsage && x.format != "wide" {
		return s, err
	}
	measured, err := p.Session.Usage(ctx)
	if err != nil {
		x.c.Warnf("the usage of guests is left out: %v", err)
		return s, ctx.Err()
	}
	for i := range s.Hosts {
		s.Hosts[i].Usage = measured.Usage[s.Hosts[i].Address]
	}
	for i := range s.Instances {
		if in := &s.Instances[i]; in.State != "stopped" { // A server's sample may be from before the stop.
			in.Usage = measured.Usage[in.Address]
		}
	}
	return s, nil
}

// showApplied shows the status for the applied spec, after the mistakes in the folder's spec were printed.
func (x *statusCommand) showApplied(ctx context.Context, at connect.Location, refused cli.ExitCode) error {
	session, err := connect.OpenExisting(ctx, at)
	if err != nil {
		return refused // There is no record to fall back on.
	}
	defer session.Close()
	s, err := session.WithBackups(x.neededBackups()).Status(ctx, wire.StatusRequest{})
	if err != nil || s.Revision == 0 {
		return refused
	}
	x.c.Notef("The spec has mistakes. This is the last good one, which stays applied:")
	if err := x.show(s, nil); err != nil {
		return err
	}
	return refused
}

func showStatus(c *cli.Context, s *wire.Status, format string) error {
	switch format {
	case "json":
		return render.WriteJSON(c.Out, s)
	case "yaml":
		return render.WriteYAML(c.Out, s)
	}
	o := c.Layout()
	o.Wide, o.Stack, o.Confined = format == "wide", c.Selected, c.Confined
	return render.Status(c.Out, render.Local(c.Tenant, s), o)
}
