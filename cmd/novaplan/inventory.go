package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/planning"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/internal/durable"
	"github.com/novaplan/novaplan/internal/server/api/inventory"
	"github.com/novaplan/novaplan/spec"
)

const inventoryHelp = `Inventory lists the guests and their IP addresses in a format for another program. It never
needs the values of variables, and with a server it needs no folder. It covers one stack: that of the
folder, of -stack or of your token, or else the one with the hosts.

  -o ansible       JSON for Ansible, which calls an inventory script with --list or --host
  -o ansible-yaml  a static inventory for Ansible
  -o ssh           Host sections for ssh_config
  -o prometheus    the guests that should be running, as targets for file_sd_configs

Each guest is listed with the address assigned to its first NIC, or else with one that it was seen to
use. With -network, its address on that network is used. See docs/guests/logins.md.`

// inventoryCommand is one run of inventory.
type inventoryCommand struct {
	c              *cli.Context
	filter         guestFilter
	login          inventory.Login
	format, out    string
	guest          string // whose variables Ansible asks for
	port           int
	simulate, list bool
}

func newInventory(c *cli.Context) *cobra.Command {
	x := &inventoryCommand{c: c}
	cmd := &cobra.Command{
		Use:   "inventory [ADDRESS]... [DIR]",
		Short: "List guests for Ansible, ssh or Prometheus",
		Long:  inventoryHelp + filterHelp,
		Example: `  novaplan inventory --list
  novaplan inventory -o ansible-yaml -user debian module.web > hosts.yml
  novaplan inventory -o ssh -user debian -out ~/.ssh/fleet
  novaplan inventory -o prometheus -label role=web -port 9113 -out web.json`,
		RunE: x.run,
	}
	flags := cmd.Flags()
	flags.StringVarP(&x.format, "output", "o", "ansible",
		"print in this `FORMAT`: ansible, ansible-yaml, ssh or prometheus")
	flags.StringVar(&x.out, "out", "", "write to `FILE`, replacing it atomically and only on success")
	flags.BoolVar(&x.list, "list", false, "list all guests; this is the default, and Ansible passes it")
	flags.StringVar(&x.guest, "host", "",
		"print Ansible's variables for the guest `NAME`; to select by hypervisor, use -on")
	flags.StringVar(&x.login.User, "user", "", "make Ansible and ssh log in as `USER`")
	flags.StringVar(&x.login.Jump, "jump", "", "make Ansible and ssh connect through `DESTINATION`, as with ssh -J")
	flags.IntVar(&x.port, "port", inventory.DefaultPort, "make Prometheus scrape this `PORT`")
	flags.BoolVar(&c.AllStacks, "all", false, "include the guests of all stacks, with names and groups of their own")
	addSimulationFlag(flags, &x.simulate)
	x.filter.addFlags(cmd, "on")
	return cmd
}

func (x *inventoryCommand) checkFlags(cmd *cobra.Command) error {
	problem := ""
	switch scraped := x.format == "prometheus"; {
	case !slices.Contains([]string{"ansible", "ansible-yaml", "ssh", "prometheus"}, x.format):
		problem = fmt.Sprintf("-o %s: want ansible, ansible-yaml, ssh or prometheus", x.format)
	case x.list && x.guest != "":
		problem = "give only one of --list and --host"
	case (x.list || x.guest != "") && x.format != "ansible":
		problem = "--list and --host go with -o ansible; -on selects the guests of a hypervisor"
	case cmd.Flags().Changed("port") && !scraped:
		problem = "-port goes with -o prometheus"
	case x.port < 1 || x.port > 65535:
		problem = fmt.Sprintf("-port %d: want 1 to 65535", x.port)
	case scraped && x.login != inventory.Login{}:
		problem = "-user and -jump don't go with -o prometheus"
	case x.login.Check() != nil:
		problem = x.login.Check().Error()
	default:
		return nil
	}
	return cli.UsageError(cmd, problem)
}

func (x *inventoryCommand) run(cmd *cobra.Command, args []string) error {
	dir, err := x.filter.takeArgs(x.c, cmd, args)
	if err == nil {
		err = x.checkFlags(cmd)
	}
	if err != nil {
		return err
	}
	guests, err := x.fetch(cmd.Context(), dir)
	if err != nil {
		return err
	}
	var text bytes.Buffer
	if err := x.write(&text, guests); err != nil {
		return err
	}
	if x.out == "" {
		_, err = x.c.Verbatim().Write(text.Bytes())
		return err
	}
	if err := replaceReadable(x.out, text.Bytes()); err != nil {
		return fmt.Errorf("-out %s: %w", x.out, render.WithoutPath(err))
	}
	return nil
}

func (x *inventoryCommand) fetch(ctx context.Context, dir string) ([]inventory.Guest, error) {
	session, err := connect.OpenExisting(ctx, connect.Locate(x.c, dir, x.simulate, "inventory"))
	if err != nil {
		return nil, err
	}
	defer session.Close()
	if x.guest != "" && x.filter.IsZero() {
		session.Client = session.About(x.guest)
	}
	s, err := session.Status(ctx, wire.StatusRequest{})
	if err != nil {
		return nil, err
	}
	if !x.c.AllStacks { // Outside a folder, the session is about the whole fleet.
		s.Instances = slices.DeleteFunc(s.Instances, func(in wire.Instance) bool {
			return spec.Address(in.Address).Tenant() != session.Tenant
		})
	}
	source := planning.Source{Simulate: x.simulate}
	unmatched, err := x.filter.resolve(s, source.Names(ctx, x.c, dir, "inventory").Files)
	if err != nil {
		return nil, err
	}
	if len(unmatched) > 0 {
		x.c.Warnf("%s", describeUnmatched(unmatched))
	}
	return inventory.List(s, &x.filter.Filter, session.Tenant), nil
}

func (x *inventoryCommand) write(w io.Writer, guests []inventory.Guest) (err error) {
	switch {
	case x.guest != "":
		at := slices.IndexFunc(guests, func(g inventory.Guest) bool { return g.Alias == x.guest })
		if at < 0 {
			return fmt.Errorf("the inventory has no guest %q; `novaplan inventory --list` has their names, and -on "+
				"selects the guests of a hypervisor", x.guest)
		}
		return render.WriteJSON(w, inventory.HostVars(&guests[at], x.login))
	case x.format == "ansible":
		return render.WriteJSON(w, inventory.Ansible(guests, x.login))
	case x.format == "prometheus":
		return render.WriteJSON(w, inventory.Prometheus(guests, x.port))
	case x.format == "ssh":
		_, err = io.WriteString(w, inventory.SSHConfig(guests, x.login))
	default:
		_, err = io.WriteString(w, inventory.AnsibleYAML(guests, x.login))
	}
	return err
}

// replaceReadable replaces a file atomically and keeps its permissions. All may read a new one, because Prometheus runs
// as another user.
func replaceReadable(path string, data []byte) error {
	mode := os.FileMode(0o644)
	if target, err := filepath.EvalSymlinks(path); err == nil {
		path = target
	}
	if old, err := os.Stat(path); err == nil && !old.Mode().IsRegular() {
		return errors.New("it is no regular file; without -out the inventory goes to standard output")
	} else if err == nil {
		mode = old.Mode().Perm()
	}
	return durable.WriteFileWith(path, data, func(f *os.File, path string) error {
		if err := f.Chmod(mode); err != nil {
			return err
		}
		return durable.Install(f, path)
	})
}
