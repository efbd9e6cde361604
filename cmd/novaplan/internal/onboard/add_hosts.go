package onboard

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/firstspec"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/planning"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/specdir"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/observe/discover"
	"github.com/novaplan/novaplan/spec"
)

// AddHosts holds the flags of novaplan host add.
type AddHosts struct {
	firstspec.HostChoices
	Source planning.Source
	DryRun bool
}

// Run writes a file for each of the named hosts, or none.
func (o *AddHosts) Run(ctx context.Context, c *cli.Context, names []string) error {
	if !specdir.HasSpec(".") {
		return fmt.Errorf("this folder has no spec; %s writes one",
			advise.Command("init -from %s", strings.Join(names, ",")))
	}
	folder, err := o.Source.Load(ctx, c, ".")
	if err != nil {
		return err
	}
	if folder.Spec.Tenant {
		return planning.HostStackOnlyError("host add", folder.Spec.Stack)
	}
	var draft *firstspec.Draft
	fleet, err := lookAtNewHosts(ctx, c, folder.Spec, names)
	if err == nil {
		draft, err = firstspec.AddHosts(fleet, len(names), describeBlocks(folder), o.HostChoices)
	}
	if err != nil {
		return fmt.Errorf("no file was written: %w", err)
	}
	if !o.DryRun {
		return o.write(ctx, c, draft)
	}
	for _, file := range draft.Files {
		if _, err := c.Verbatim().Write(file.Text); err != nil {
			return err
		}
	}
	warn(c, draft)
	return nil
}

// write adds the files to the folder, if it is valid with them.
func (o *AddHosts) write(ctx context.Context, c *cli.Context, draft *firstspec.Draft) error {
	var edits specdir.Edits
	for _, file := range draft.Files {
		edits.Create(".", file.Name, file.Text)
	}
	o.Source.Overlay = edits.Overlay
	if _, err := o.Source.Load(ctx, c, "."); err != nil {
		c.Notef("No file was written. With -dry-run, the block is printed for you to edit.")
		return err
	}
	if err := edits.Write(ctx); err != nil {
		return err
	}
	report(c, ".", draft)
	fmt.Fprintln(c.Out, "\nNext: `novaplan apply` claims each new host, and `novaplan doctor` checks it.")
	return nil
}

// lookAtNewHosts reads the named hosts, which come first in the result, and those of the folder to compare them with.
func lookAtNewHosts(ctx context.Context, c *cli.Context, s *spec.Spec, names []string) (*discover.Fleet, error) {
	var targets []hypervisor.Target
	simulated := &discover.Fleet{}
	for _, name := range names {
		t := hypervisor.Target{Name: spec.WithoutLogins(name), URI: uriOf(name)}
		if s.Simulated() && !strings.Contains(name, "://") {
			t.URI = "sim://" + name
		}
		if i := slices.IndexFunc(s.Hosts, func(h spec.Host) bool { return h.URI == t.URI || h.Name == name }); i >= 0 {
			return nil, fmt.Errorf("%s is %s already", t.Name, s.Hosts[i].Address)
		}
		if strings.HasPrefix(t.URI, "sim://") != s.Simulated() {
			return nil, errors.New("a folder has either simulated hosts or real ones")
		}
		targets, simulated.Hosts = append(targets, t), append(simulated.Hosts, &discover.Host{Target: t})
	}
	if s.Simulated() {
		return simulated, nil
	}
	fleet, err := look(ctx, c, slices.Concat(targets, targetsOf(s)), s.Pools...)
	if err != nil {
		return nil, err
	}
	return fleet, checkNewHosts(fleet, s, targets)
}

func checkNewHosts(fleet *discover.Fleet, s *spec.Spec, added []hypervisor.Target) error {
	for _, h := range fleet.Silent {
		if slices.ContainsFunc(added, func(t hypervisor.Target) bool { return t.URI == h.Target.URI }) {
			return errors.New(describeSilence(h))
		}
	}
	for i, h := range fleet.Hosts[:len(added)] {
		for _, other := range fleet.Hosts[i+1:] {
			if other.Info.UUID == h.Info.UUID {
				return fmt.Errorf("%s is the same machine as %s, by its UUID; if it is a clone, give it its own "+
					"host_uuid in libvirtd.conf or virtqemud.conf", h.Target.Name, other.Target.Name)
			}
		}
		switch {
		case h.Claim.Cluster == "":
		case h.Claim.Fleet != s.Fleet:
			return fmt.Errorf("%s belongs to novaplan's fleet %q; remove its block there and apply",
				h.Target.Name, h.Claim.Fleet)
		case len(fleet.Hosts) < len(s.Hosts)+len(added):
			return fmt.Errorf("%s belongs to this fleet already, and may be a host that doesn't answer at its uri; "+
				"correct that uri", h.Target.Name)
		}
	}
	return nil
}
