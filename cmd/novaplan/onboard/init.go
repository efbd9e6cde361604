// Package onboard has the commands that write a spec for what is already there: init and adopt. Package discover looks
// at the hosts for them, and package firstspec words the files. Begin with [NewInit] and [NewAdopt].
package onboard

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cmd/novaplan/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/firstspec"
	"github.com/novaplan/novaplan/cmd/novaplan/render"
	"github.com/novaplan/novaplan/cmd/novaplan/specdir"
	"github.com/novaplan/novaplan/reconcile/discover"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

const initLong = `Init writes a first spec into a folder that has none, and never overwrites a file.

With -from it looks at the hosts and writes what it finds: hosts, pools, networks, cloud images, and a block for each
guest, so that the first apply adopts them without touching them. If there is no guest, it writes one that boots. A name
stands for qemu+ssh://NAME/system, and "local" for this machine's qemu:///system. With -simulate the hosts are
simulated. With neither, it asks.

It ends with the checks of novaplan doctor, which make small test files and domains and remove them again.`

type initOptions struct {
	from, zones        []string
	image              string
	simulate, noDoctor bool
}

// NewInit returns the init command.
func NewInit(c *cli.Context) *cobra.Command {
	var o initOptions
	cmd := &cobra.Command{
		Use:   "init [DIR]",
		Short: "Write a first spec, from the hosts and guests that you have",
		Long:  initLong,
		Example: "  novaplan init -from kvm1,kvm2,kvm3\n  novaplan init -from local\n  novaplan init -simulate demo\n" +
			"  novaplan init -from root@kvm1,root@kvm2 -zone a=root@kvm1 -zone b=root@kvm2",
		Args: cli.MaxArgs(1, "one folder; hosts go after -from, with commas between them"),
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case o.simulate && (len(o.from) > 0 || len(o.zones) > 0 || o.image != ""):
				return cli.UsageError(cmd, "-simulate goes without -from, -zone and -image")
			case cmd.Flags().Changed("from") && len(splitHosts(o.from...)) == 0:
				return cli.UsageError(cmd, "-from wants the names or URIs of hosts")
			}
			return o.run(cmd.Context(), c, cli.DirArg(args))
		},
	}
	flags := cmd.Flags()
	flags.StringArrayVar(&o.from, "from", nil, "`HOSTS` to look at: names, URIs or local, with commas between them")
	flags.StringArrayVar(&o.zones, "zone", nil, "puts hosts of -from into a zone, as `ZONE=HOST,HOST`; again for more")
	flags.StringVar(&o.image, "image", "", "`FILE` or URL of the cloud image for new instances")
	flags.BoolVar(&o.simulate, "simulate", false, "write simulated hosts: nothing real is touched")
	flags.BoolVar(&o.noDoctor, "no-doctor", false, "don't check the hosts afterwards")
	return cmd
}

func (o *initOptions) run(ctx context.Context, c *cli.Context, dir string) (err error) {
	if err := checkNew(dir); err != nil {
		return err
	}
	names := splitHosts(o.from...)
	if len(names) == 0 && !o.simulate {
		if names, err = askForHosts(ctx, c); err != nil {
			return err
		}
	}
	draft := firstspec.Simulated()
	if len(names) > 0 {
		if draft, err = o.discover(ctx, c, dir, names); err != nil {
			return err
		}
	} else if len(o.zones) > 0 || o.image != "" {
		return errors.New("-zone and -image need real hosts: name them with -from")
	}
	if err := writeNew(dir, draft.Files); err != nil {
		return err
	}
	report(c, dir, draft)
	if len(names) > 0 && !o.noDoctor {
		if err := checkHosts(ctx, c, dir); err != nil {
			c.Warnf("the hosts weren't checked (%v); run novaplan doctor", err)
		}
	}
	sayNext(c, dir, draft)
	return ctx.Err()
}

// checkNew refuses a folder that belongs to a fleet already. With a record, a new spec would terminate what that has.
func checkNew(dir string) error {
	if specdir.HasSpec(dir) {
		return fmt.Errorf("%s has a spec already, and nothing has to be prepared: begin with novaplan plan, "+
			"or add guests that exist with novaplan adopt HOST", describeFolder(dir))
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
	return splitHosts(answer), err
}

func (o *initOptions) discover(
	ctx context.Context, c *cli.Context, dir string, names []string,
) (*firstspec.Draft, error) {
	choices := firstspec.Choices{CanRead: canRead}
	choices.PublicKey, choices.KeyFile = findPublicKey()
	var err error
	if choices.Zones, err = parseZones(o.zones, names); err != nil {
		return nil, err
	}
	if choices.Image, err = chooseImage(o.image, dir); err != nil {
		return nil, err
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
	return firstspec.New(fleet, choices)
}

// checkFleet refuses hosts of which no spec can be written. With one host unseen, nobody can tell what they share.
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
		} else if seen[identity] = h.Target.Name; h.Claim.Cluster != "" {
			problems = append(problems, fmt.Sprintf("%s belongs to novaplan's fleet %q already; run novaplan adopt "+
				"in that fleet's folder, or novaplan takeover if its record is lost", h.Target.Name, h.Claim.Fleet))
		}
	}
	if len(problems) == 0 {
		return nil
	}
	return errors.New("no spec was written:\n  " + strings.Join(problems, "\n  "))
}
