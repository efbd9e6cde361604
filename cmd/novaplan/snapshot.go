package main

import (
	"errors"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/apply"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/spec"
)

const snapshotLong = `Snapshot keeps all disks and volumes of a guest as they are at one instant, while the guest keeps
running. If the guest runs QEMU's guest agent, its file systems are quiesced for a moment. Otherwise the
snapshot is what a power cut would leave. With the address of a volume it takes that volume.

To boot instances from its root disk, add a block snapshot "NAME" to the spec, and write
image = snapshot.NAME. You can also make volumes from any of its disks.

To go back to a snapshot, use novaplan restore -snapshot. Snapshots stay in the pool of their disks, so
use novaplan backup for a copy that survives the loss of that pool.` + namesHelp + `
A guest that has the name of a subcommand needs its address, such as instance.list.`

// newSnapshot returns the command that creates, lists, moves and deletes snapshots.
func newSnapshot(c *cli.Context) *cobra.Command {
	var name string
	var allDisks bool
	var disks []string
	var cmd *cobra.Command
	cmd = newOneOff(c, "snapshot ADDRESS...",
		"Take snapshots of guests or volumes, or list, move and delete snapshots",
		func(ask *wire.Ask) {
			ask.Name, ask.Disk = name, strings.Join(disks, ",")
			ask.AllDisks = allDisks && disks == nil &&
				(spec.Address(ask.Instance).Kind() != "volume" || cmd.Flags().Changed("all-disks"))
		}, "volume")
	cmd.Long = snapshotLong
	cmd.Example = `  novaplan snapshot -name before_upgrade -message "PostgreSQL 19" instance.db
  novaplan snapshot -name golden -disk root instance.template
  novaplan snapshot volume.data
  novaplan snapshot list`
	cmd.Flags().StringVar(&name, "name", "",
		"give the snapshot this `NAME`, instead of the instance's name and a number")
	cmd.Flags().StringArrayVar(&disks, "disk", nil, "take only this `DISK`, such as root or volume.data; may be repeated")
	cmd.Flags().BoolVar(&allDisks, "all-disks", true,
		"take all disks; with =false, copy only the root disk, into an image that cloud clients see")
	cmd.AddCommand(newSnapshotList(c), newSnapshotMove(c), newSnapshotDelete(c))
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, given []string) error {
		if len(disks) > 0 && cmd.Flags().Changed("all-disks") {
			return cli.UsageError(cmd, "-disk doesn't go with -all-disks")
		}
		err := run(cmd, given)
		if e, ok := errors.AsType[*wire.Error](err); ok && e.Code == wire.CodeNotFound && len(given) == 2 &&
			name == "" && strings.Contains(e.Message, strconv.Quote(given[1])) { // as in Proxmox and Incus
			e.Detail = append(e.Detail, "To give the snapshot that name, write -name before it.")
		}
		return err
	}
	return cmd
}

func newSnapshotList(c *cli.Context) *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List snapshots",
		Long: "List shows the snapshots: what each was taken of, when and why, where it is stored, how much room it " +
			"takes and how long it is kept.",
		Example: "  novaplan snapshot list",
		Args:    cli.MaxArgs(0, "no arguments"),
		RunE:    func(cmd *cobra.Command, _ []string) error { return listSnapshots(c, cmd, asJSON) },
	}
	addWideFlag(cmd)
	addSimulationFlag(cmd.Flags(), new(bool))
	cmd.Flags().BoolVar(&asJSON, "json", false, "print one JSON document")
	return cmd
}

func newSnapshotDelete(c *cli.Context) *cobra.Command {
	var flags apply.Options
	cmd := &cobra.Command{
		Use:   "delete NAME...",
		Short: "Move snapshots to the trash",
		Long: `Delete moves snapshots to the trash without asking. Their files are kept there for a day. If a snapshot
has a block in the spec, remove the block and apply instead.`,
		Example: "  novaplan snapshot delete before_upgrade",
		Args:    cli.SomeArgs("the name of a snapshot; `novaplan snapshot list` shows them"),
		RunE: func(cmd *cobra.Command, args []string) error {
			flags.AutoApprove = true
			return askOfSnapshots(c, cmd, &flags, wire.Ask{Action: "discard"}, args)
		},
	}
	addLoaderFlags(cmd, &flags.Loader)
	addRecordedFlags(cmd, &flags)
	cli.HideFlags(cmd, "auto-approve")
	return cmd
}

func newSnapshotMove(c *cli.Context) *cobra.Command {
	var flags apply.Options
	ask := wire.Ask{Action: "move-snapshot"}
	cmd := &cobra.Command{
		Use:   "move NAME...",
		Short: "Bring snapshots to their guests, or to another host",
		Long: `Move copies snapshots into the pools that their guests or volumes are in now, and deletes the old files.
Going back to them then needs no copy. The guests are not touched.

Snapshots follow their guests by themselves. This is for those that have stayed behind. Name all of a guest at
once, so that they share their data.`,
		Example: "  novaplan snapshot move before_upgrade\n  novaplan snapshot move -to kvm2 golden",
		Args:    cli.SomeArgs("the name of a snapshot; `novaplan snapshot list` shows them"),
		RunE:    func(cmd *cobra.Command, args []string) error { return askOfSnapshots(c, cmd, &flags, ask, args) },
	}
	cmd.Flags().StringVar(&ask.Host, "to", "", "move them to the same pools on this `HOST`")
	addLoaderFlags(cmd, &flags.Loader)
	addRecordedFlags(cmd, &flags)
	return cmd
}

func listSnapshots(c *cli.Context, cmd *cobra.Command, asJSON bool) error {
	layout, err := layoutOf(c, cmd)
	if err != nil {
		return err
	}
	session, err := connect.OpenExisting(cmd.Context(), connect.Locate(c, ".", simulateFlag(cmd), "snapshot"))
	if err != nil {
		return err
	}
	defer session.Close()
	s, err := session.WithBackups(wire.BackupFilter{None: true}).Status(cmd.Context(), wire.StatusRequest{})
	if err != nil {
		return err
	}
	s = render.Local(c.Tenant, s)
	if asJSON {
		return render.WriteJSON(c.Out, append([]wire.DiskSnapshot{}, s.Snapshots...))
	}
	return render.Snapshots(c.Out, c.Err, s, layout)
}

// askOfSnapshots asks the same of each snapshot that is named.
func askOfSnapshots(c *cli.Context, cmd *cobra.Command, flags *apply.Options, ask wire.Ask, names []string) error {
	for _, name := range names {
		address, err := spec.ParseAddress(cli.RequoteKey(name))
		if err != nil || address.Kind() != "snapshot" {
			address = spec.NewAddress("snapshot", name)
		}
		ask.Instance = string(address)
		flags.Asks = append(flags.Asks, ask)
		c.Guests = append(c.Guests, string(address))
	}
	return runRecorded(c, cmd, ".", wire.From{}, flags, "snapshot")
}

// simulateFlag returns the value of the command's -simulate.
func simulateFlag(cmd *cobra.Command) bool {
	simulate, _ := cmd.Flags().GetBool("simulate")
	return simulate
}
