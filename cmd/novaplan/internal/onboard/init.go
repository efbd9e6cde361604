// Package onboard writes a spec for existing hosts and guests, for init and adopt. Package discover looks at the hosts
// for them, and package firstspec words the files. Begin with [Init.Run] and [Adopt].
package onboard

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/firstspec"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/specdir"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/observe/discover"
	"github.com/novaplan/novaplan/spec"
)

// Init holds the flags of novaplan init.
type Init struct {
	From, Zones, Networks, Appliances  []string
	Image                              string
	Simulate, NoDoctor, NovaComputeOff bool
}

// Run writes a first spec into dir.
func (o *Init) Run(ctx context.Context, c *cli.Context, dir string) (err error) {
	if err := checkNew(dir); err != nil {
		return err
	}
	appliances, err := o.readAppliances(dir)
	if err != nil {
		return err
	}
	names := SplitHosts(o.From...)
	if len(names) == 0 && !o.Simulate {
		if names, err = askForHosts(ctx, c); err != nil {
			return err
		}
	}
	var draft *firstspec.Draft
	switch {
	case len(names) > 0:
		draft, err = o.discover(ctx, c, dir, names, appliances)
	case len(o.Zones) > 0 || o.Image != "":
		return errors.New("-zone and -image need real hosts: name them with -from")
	case len(o.Networks) > 0 || o.NovaComputeOff:
		return errors.New("-network and -nova-compute-off need real hosts: name them with -from")
	default:
		draft, err = firstspec.Simulated(appliances)
	}
	if err != nil {
		return err
	}
	if err := writeNew(ctx, dir, draft.Files); err != nil {
		return err
	}
	report(c, dir, draft)
	if len(names) > 0 && !o.NoDoctor && len(draft.Unfinished) == 0 {
		if err := checkHosts(ctx, c, dir); err != nil {
			c.Warnf("the hosts weren't checked (%v); run `novaplan doctor`", err)
		}
	}
	sayNext(c, dir, draft)
	return ctx.Err()
}

// checkNew refuses a folder that belongs to a fleet already. With a record, a new spec would terminate the recorded
// instances.
func checkNew(dir string) error {
	if specdir.HasSpec(dir) {
		return fmt.Errorf("%s has a spec already, and nothing has to be prepared: begin with `novaplan plan`, "+
			"or add guests that exist with `novaplan adopt -all`", describeFolder(dir))
	}
	if _, err := os.Stat(filepath.Join(dir, ".novaplan")); err == nil {
		return fmt.Errorf("%s has the record of a fleet in .novaplan; bring its spec back, or use another folder",
			describeFolder(dir))
	}
	if _, err := os.ReadDir(dir); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s: %w", dir, render.WithoutPath(err))
	}
	return nil
}

func describeFolder(dir string) string {
	if dir == "." {
		return "this folder"
	}
	return dir
}

// askForHosts returns no host if the user wants simulated ones.
func askForHosts(ctx context.Context, c *cli.Context) ([]string, error) {
	c.Notef("Which hosts? Type their names or libvirt URIs, or \"local\" for this machine.")
	answer, err := c.Ask(ctx, "Hosts (none for simulated ones): ", "the hosts will be simulated")
	return SplitHosts(answer), err
}

func (o *Init) discover(
	ctx context.Context, c *cli.Context, dir string, names []string, appliances firstspec.Appliances,
) (*firstspec.Draft, error) {
	choices := firstspec.Choices{CanRead: canRead, Appliances: appliances}
	choices.PublicKey, choices.KeyFile = findPublicKey()
	var err error
	choices.Zones, err = parseZones(o.Zones, names)
	if err != nil {
		return nil, err
	}
	choices.Subnets, err = parseSubnets(o.Networks)
	if err != nil {
		return nil, err
	}
	choices.Image, err = chooseImage(o.Image, dir)
	if err != nil {
		return nil, err
	}
	if spec.WithoutLogins(choices.Image) != choices.Image {
		c.Warnf("The image's login will stand in the spec. Before you commit it, move the login into a variable " +
			"with sensitive = true; see \"Images behind a login\" in docs/guests/images.md.")
	}
	var targets []hypervisor.Target
	for _, name := range names {
		targets = append(targets, hypervisor.Target{Name: name, URI: uriOf(name)})
	}
	fleet, err := look(ctx, c, targets)
	if err == nil {
		err = checkFleet(fleet)
	}
	if err != nil {
		return nil, err
	}
	for _, h := range fleet.Hosts {
		h.NovaComputeOff = o.NovaComputeOff
	}
	draft, err := firstspec.New(fleet, choices)
	if err != nil || draft.Created == "" {
		return draft, err
	}
	if err := prepareFirstGuest(ctx, c, fleet, &choices); err != nil {
		return nil, err
	}
	return firstspec.New(fleet, choices)
}

// checkFleet refuses hosts of which no spec can be written. Shared resources can't be detected while a host is
// unreachable.
func checkFleet(fleet *discover.Fleet) error {
	var problems []string
	for _, h := range fleet.Silent {
		problems = append(problems, describeSilence(h))
	}
	seen := map[[2]string]string{}
	for _, h := range fleet.Hosts {
		identity := [2]string{h.Info.UUID, h.Info.Hostname}
		if first, twice := seen[identity]; twice {
			problems = append(problems, fmt.Sprintf("%s and %s are the same host; name it once", first, h.Target.Name))
		} else {
			seen[identity] = h.Target.Name
			if h.Claim.Cluster != "" {
				problems = append(problems, fmt.Sprintf("%s belongs to novaplan's fleet %q already; run novaplan adopt "+
					"in that fleet's folder, or novaplan takeover if its record is lost", h.Target.Name, h.Claim.Fleet))
			}
		}
	}
	if len(problems) == 0 {
		return nil
	}
	return errors.New("no spec was written:\n  " + strings.Join(problems, "\n  "))
}
