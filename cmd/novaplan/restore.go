package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/backups"
	"github.com/novaplan/novaplan/cmd/novaplan/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/planning"
	"github.com/novaplan/novaplan/cmd/novaplan/render"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/lang"
)

func newRestore(c *cli.Context) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "restore ADDRESS",
		Short: "Bring an instance, or one of its disks, back from a backup",
		Long: `Restore replaces the disks of an instance by those of a backup, by default its newest. A running guest
is shut down once the new disks are ready, and started on them. The disks from before go to the trash.

If the fleet has no instance of that address, restore writes its blocks into restored-NAME.np.hcl, creates it, and
leaves it stopped. That also makes a copy beside the original, and brings a guest into a fleet that never knew it.`,
		Example: `  novaplan restore instance.db
  novaplan restore instance.db -disk volume.data -backup db-20261218T160500Z-k3xq7tmw2a
  novaplan restore instance.db_copy -backup db-20261218T160500Z-k3xq7tmw2a
  novaplan restore instance.db -from /mnt/backups`,
	}
	b := newBackupCommand(c, cmd)
	ask := wire.Ask{Action: string(planner.AskRestore)}
	cmd.Flags().StringVar(&ask.Name, "backup", "", "`ID` of the backup; without it, the newest that is undamaged")
	cmd.Flags().StringVar(&ask.Disk, "disk", "", "`NAME` of the only disk to restore, as backup -list shows it")
	from := cmd.Flags().String("from", "", "first find backups in `PLACE`: a folder on the controller, or pool.NAME")
	pool := cmd.Flags().String("pool", "", "`NAME` of the pool for an instance that restore declares")
	network := cmd.Flags().String("network", "", "`NAME` of the network for an instance that restore declares")
	cmd.RunE = func(_ *cobra.Command, args []string) (err error) {
		if len(args) != 1 || *from == "" && b.host != "" {
			return cli.UsageError(cmd, "restore wants one address, such as instance.db; -host goes only with -from")
		}
		if ask.Instance, err = parseInstanceAddress(cmd, args[0]); err != nil {
			return err
		}
		noteStackOf(c, []wire.Ask{ask})
		if *from != "" {
			if err := b.scan(*from); err != nil {
				return err
			}
		}
		at := backups.Place{Pool: blockAddress("pool", *pool), Network: blockAddress("network", *network)}
		return b.restore(ask, at)
	}
	return cmd
}

// blockAddress makes an address of a label, which may have its kind before it.
func blockAddress(kind, name string) spec.Address {
	if name == "" {
		return ""
	}
	return spec.NewAddress(kind, strings.TrimPrefix(name, kind+"."))
}

func (b *backupCommand) restore(ask wire.Ask, at backups.Place) (err error) {
	if at.Status, err = b.status(); err != nil {
		return err
	}
	at.Address = spec.Address(render.LocalText(b.c.Tenant, ask.Instance))
	if slices.ContainsFunc(at.Status.Instances, func(in wire.Instance) bool {
		return in.UUID != "" && (in.Address == string(at.Address) || spec.Address(in.Address).Block() == at.Address)
	}) {
		if at.Pool != "" || at.Network != "" {
			return cli.UsageError(b.cmd, ask.Instance+" exists: its block says where it is, not -pool or -network")
		}
		return b.ask(ask)
	}
	all, err := backups.Select(at.Status.Backups, []string{cmp.Or(ask.Name, string(at.Address))})
	if err != nil {
		return err
	}
	chosen := all[len(all)-1]
	for _, one := range all {
		if one.Flaw == "" {
			chosen = one
		}
	}
	if chosen.Flaw != "" {
		return fmt.Errorf("%s can't be restored: %s", chosen.ID, chosen.Flaw)
	}
	if err := b.declare(chosen, at); err != nil {
		return err
	}
	create := b.flags
	create.Target = []string{ask.Instance}
	if err := runApply(b.c, b.cmd, ".", &create, "restore"); err != nil {
		return err
	}
	ask.Name = chosen.ID
	if err := b.ask(ask); err != nil {
		b.c.Notef("\n%s has no data yet. To try again: novaplan restore '%s' -backup %s",
			at.Address, at.Address, chosen.ID)
		return err
	}
	return nil
}

// declare writes the blocks for the instance of a backup, unless the folder has that instance.
func (b *backupCommand) declare(backup wire.Backup, at backups.Place) error {
	source := b.flags.Source
	p, err := planning.Load(b.cmd.Context(), b.c, ".", &source, "restore")
	if err != nil {
		return err
	}
	at.Spec = p.Spec
	if slices.ContainsFunc(p.Spec.Instances, func(in spec.Instance) bool { return in.Address.Local() == at.Address }) {
		return nil
	}
	text, err := backups.Declare(backup, at)
	if err != nil {
		return err
	}
	name := "restored-" + spec.GuestName(at.Address.Label()) + ".np.hcl"
	formatted, diags := lang.Format(name, []byte(text))
	if diags.HasErrors() {
		return diags
	}
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if err != nil {
		return fmt.Errorf("can't declare %s: %w", at.Address, err)
	}
	_, err = f.Write(formatted)
	if err = errors.Join(err, f.Close()); err == nil {
		b.c.Notef("Wrote %s. %s is made with empty disks, gets those of the backup, and stays stopped until that file "+
			"says otherwise.\n", name, at.Address)
	}
	return err
}
