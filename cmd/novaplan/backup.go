package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/apply"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/names"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// backupCommand holds the state shared by backup and restore.
type backupCommand struct {
	c     *cli.Context
	cmd   *cobra.Command
	flags apply.Options
	host  string // through which to read a pool
	note  string // of a hold
	// findsUnfinished lets a word stand for nothing but an unfinished backup.
	findsUnfinished bool
	// find sets these for the guests and volumes that it was asked about.
	next       []wire.NextBackup
	unfinished []wire.UnfinishedBackup
	guests     []string
}

func newBackupCommand(c *cli.Context, cmd *cobra.Command) *backupCommand {
	b := &backupCommand{c: c, cmd: cmd}
	addLoaderFlags(cmd, &b.flags.Loader)
	addRecordedFlags(cmd, &b.flags)
	return b
}

func (b *backupCommand) addHostFlag() {
	b.cmd.Flags().StringVar(&b.host, "host", "", "search the pool on this `HOST`, if the pool is local to each host")
}

const backupLong = `Backup copies all disks of a guest, as they are at one instant, while the guest keeps running. The
copy goes to the pool, folder or bucket that the instance's backup block names. Where possible, it holds
only what has changed since the previous backup. To bring a backup back, use novaplan restore.` + namesHelp + `
A guest that has the name of a subcommand needs its address, such as instance.list.`

// backupsHelp ends the help of the commands that select backups.
const backupsHelp = `

An ID stands for one backup. A guest's name or an address stands for all backups of that guest, volume,
block or module.`

const someBackups = "the ID of a backup, or a guest; `novaplan backup list` shows them"

func newBackup(c *cli.Context) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "backup ADDRESS...",
		Short: "Back up guests now, or list, hold, look into and delete backups",
		Long:  backupLong,
		Example: `  novaplan backup instance.db
  novaplan backup volume.archive    # back up one volume, attached or not
  novaplan backup list`,
	}
	b := newBackupCommand(c, cmd)
	cmd.AddCommand(newBackupList(c), newBackupDelete(c), newBackupVerify(c), newBackupScan(c),
		newBackupHold(c), newBackupRelease(c), newBackupServe(c))
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		if len(args) == 0 {
			return cli.UsageError(cmd,
				"backup wants an address, such as instance.db; `novaplan backup list` shows all backups")
		}
		return b.backUp(args)
	}
	return cmd
}

func newBackupList(c *cli.Context) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "list [ADDRESS|ID]...",
		Short: "List backups",
		Long: `List shows the backups that the fleet knows, the oldest first. It says when the next ones are due,
and which guests have no recent backup.` +
			backupsHelp,
		Example: "  novaplan backup list\n  novaplan backup list instance.db -o wide",
	}
	b := &backupCommand{c: c, cmd: cmd}
	addSimulationFlag(cmd.Flags(), &b.flags.Simulate)
	addWideFlag(cmd)
	cmd.Flags().BoolVar(&b.flags.JSON, "json", false, "print one JSON document")
	cmd.RunE = func(_ *cobra.Command, args []string) error { return b.list(args) }
	return cmd
}

func newBackupDelete(c *cli.Context) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "delete ADDRESS|ID...",
		Short: "Delete backups for good, after asking",
		Long: `Delete removes backups and their copies for good, after showing them and asking. They don't go to the
trash. It needs an admin, unless they are a tenant's own. It never deletes a held backup, nor the files
of one that another fleet has made.` + backupsHelp,
		Example: `  novaplan backup delete db-20261218T160500Z-k3xq7tmw2a
  novaplan backup delete instance.db    # delete all backups of this guest`,
		Args: cli.SomeArgs(someBackups),
	}
	b := newBackupCommand(c, cmd)
	cmd.RunE = func(_ *cobra.Command, args []string) error { return b.tend(plan.AskDiscardBackup, args) }
	return cmd
}

func newBackupHold(c *cli.Context) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "hold ADDRESS|ID...",
		Short: "Keep backups until an admin releases them",
		Long: `Hold keeps backups, their copies and all that they build on, whatever their backup block says. Nothing
deletes them until an admin runs novaplan backup release. A file beside each says so too, so the hold
outlasts the fleet's record. A tenant's holds count as snapshots towards its quota.` + backupsHelp,
		Example: `  novaplan backup hold db -note "ransomware, ticket 4711"    # hold all backups of this guest
  novaplan backup hold db-20261218T160500Z-k3xq7tmw2a`,
		Args: cli.SomeArgs(someBackups),
	}
	b := newBackupCommand(c, cmd)
	cmd.Flags().StringVar(&b.note, "note", "", "say in this `TEXT` why they are held; the default is that of -message")
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		b.note = cmp.Or(b.note, phrase.Truncate(b.flags.Message, state.MaxHoldNote))
		if len(b.note) > state.MaxHoldNote {
			return cli.UsageError(cmd, fmt.Sprintf("-note has at most %d bytes", state.MaxHoldNote))
		}
		return b.tend(plan.AskHoldBackup, args)
	}
	return cmd
}

func newBackupRelease(c *cli.Context) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "release ADDRESS|ID...",
		Short: "End the holds of backups",
		Long: `Release ends holds, and needs an admin. The guest's next backup then deletes those that its backup block
no longer keeps.` + backupsHelp,
		Example: "  novaplan backup release db",
		Args:    cli.SomeArgs(someBackups),
	}
	b := newBackupCommand(c, cmd)
	cmd.RunE = func(_ *cobra.Command, args []string) error { return b.tend(plan.AskReleaseBackup, args) }
	return cmd
}

func newBackupVerify(c *cli.Context) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "verify [ADDRESS|ID]...",
		Short: "Check backups for damage",
		Long: `Verify reads backups and their copies, and compares them with their checksums. Without an argument it
checks all backups. A damaged one is marked in novaplan backup list.` + backupsHelp,
		Example: "  novaplan backup verify\n  novaplan backup verify instance.db",
	}
	b := newBackupCommand(c, cmd)
	cmd.RunE = func(_ *cobra.Command, args []string) error { return b.tend(plan.AskVerifyBackup, args) }
	return cmd
}

func newBackupScan(c *cli.Context) *cobra.Command {
	const places = "a folder on the controller, pool.NAME or bucket.NAME"
	cmd := &cobra.Command{
		Use:   "scan PLACE",
		Short: "Find the backups in a folder, pool or bucket",
		Long: `Scan adds the backups in a place to the fleet's record, so that you can list and restore them. Use it
for backups that another fleet has made, or after the record was lost.

PLACE is ` + places + ".",
		Example: "  novaplan backup scan /mnt/backups\n  novaplan backup scan pool.local -host kvm2",
		Args:    cli.OneArg(places),
	}
	b := newBackupCommand(c, cmd)
	b.addHostFlag()
	cmd.RunE = func(_ *cobra.Command, args []string) error { return b.scan(args[0]) }
	return cmd
}

func (b *backupCommand) ask(asks ...wire.Ask) error {
	flags := b.flags
	flags.Asks = asks
	return runRecorded(b.c, b.cmd, ".", wire.From{}, &flags, topCommand(b.cmd).Name())
}

// status returns the status of the stack, without its prefix. It has at least the backups that a filter selects, and
// the guests that some words stand for, or all.
func (b *backupCommand) status(ctx context.Context, needed wire.BackupFilter, about ...string) (*wire.Status, error) {
	session, err := connect.OpenExisting(ctx, b.flags.Locate(b.c, ".", topCommand(b.cmd).Name()))
	if err != nil {
		return nil, err
	}
	defer session.Close()
	s, err := session.About(about...).WithBackups(needed).Status(ctx, wire.StatusRequest{})
	if err != nil {
		return nil, err
	}
	return render.Local(b.c.Tenant, s), nil
}

// find returns the backups that words stand for, or all if there are no words. It replaces each word by its address.
func (b *backupCommand) find(words []string) ([]wire.Backup, error) {
	ctx, needed := b.cmd.Context(), wire.BackupFilter{NoSnapshots: true}
	for _, word := range words {
		needed.Of = append(needed.Of, cli.RequoteKey(strings.TrimSuffix(word, "[*]")))
	}
	var about []string
	if !b.flags.NeedsFiles(ctx, b.c, ".", topCommand(b.cmd).Name()) {
		about = needed.Of
	}
	s, err := b.status(ctx, needed, about...)
	if err != nil {
		return nil, err
	}
	guests := b.flags.Names(ctx, b.c, ".", topCommand(b.cmd).Name()).Guests()
	guests.Record, guests.Past = names.OfStatus(s, b.c.Tenant).Source(), guestsOfBackups(s, b.c.Tenant).Source()
	isUnfinished := func(word string) bool {
		return b.findsUnfinished && slices.ContainsFunc(s.UnfinishedBackups, func(u wire.UnfinishedBackup) bool {
			return u.ID == word || names.IsAddress(word) && spec.Address(word).Covers(spec.Address(u.Instance))
		})
	}
	var literal []string
	ofNamed := map[spec.Address]bool{}
	for i, word := range words {
		words[i] = render.LocalText(b.c.Tenant, needed.Of[i])
		if _, err := selectBackups(s.Backups, words[i:i+1], nil); err != nil && isUnfinished(words[i]) {
			continue
		}
		if names.IsAddress(word) || slices.ContainsFunc(s.Backups, func(b wire.Backup) bool { return b.ID == word }) {
			literal = append(literal, words[i])
			continue
		}
		m, err := guests.Find(strings.TrimPrefix(word, b.c.Tenant+"/"))
		if e, ok := errors.AsType[*wire.Error](err); ok && e.Code == wire.CodeNotFound {
			return nil, noSuchBackup(word, e.Detail...)
		} else if err != nil {
			return nil, err
		}
		own := backupsOfGuest(s, m.Address, m)
		if len(own) == 0 && m.Address != "" { // No backup has the name, as after a rename.
			needed.Of = append(needed.Of, string(m.Address))
			if s, err = b.status(ctx, needed); err != nil {
				return nil, err
			}
			own = backupsOfGuest(s, m.Address, m)
		}
		if len(own) == 0 && !isUnfinished(string(m.Address)) {
			return nil, noSuchBackup(word)
		}
		for _, one := range own {
			ofNamed[backupAddress(one)] = true
		}
		words[i] = string(m.Address)
	}
	if b.noteSchedules(s, words); len(words) > 0 && len(literal)+len(ofNamed) == 0 {
		return nil, nil
	}
	return selectBackups(s.Backups, literal, ofNamed)
}

// noteSchedules keeps what a status says about the coming backups of some addresses, or of all.
func (b *backupCommand) noteSchedules(s *wire.Status, addresses []string) {
	isOther := func(a string) bool {
		return len(addresses) > 0 &&
			!slices.ContainsFunc(addresses, func(word string) bool { return spec.Address(word).Covers(spec.Address(a)) })
	}
	b.next = slices.DeleteFunc(s.NextBackups, func(n wire.NextBackup) bool { return isOther(n.Of) })
	b.unfinished = slices.DeleteFunc(s.UnfinishedBackups, func(u wire.UnfinishedBackup) bool {
		return isOther(u.Instance) && !slices.Contains(addresses, u.ID)
	})
	for i := range s.Instances {
		if in := &s.Instances[i]; in.UUID != "" && !isOther(in.Address) {
			b.guests = append(b.guests, in.Address)
		}
	}
}

func (b *backupCommand) backUp(args []string) error {
	if err := setAsks(b.c, b.cmd, &b.flags, args, "volume"); err != nil {
		return err
	}
	return b.ask(b.flags.Asks...)
}

func (b *backupCommand) list(names []string) error {
	layout, err := layoutOf(b.c, b.cmd)
	if err != nil {
		return err
	}
	b.findsUnfinished = true
	all, err := b.find(names)
	switch {
	case err != nil:
		return err
	case b.flags.JSON:
		return render.WriteJSON(b.c.Out, append([]wire.Backup{}, all...))
	}
	err = listBackups(b.c.Out, b.c.Err, all, layout)
	// Scripts read the table's last line.
	fmt.Fprint(b.c.Err, render.BackupHolds(all), render.UnfinishedBackups(b.unfinished),
		render.WithoutRecentBackup(b.guests, b.next), render.NextBackups(b.next))
	return err
}

func (b *backupCommand) tend(action plan.AskAction, names []string) error {
	var asks []wire.Ask
	b.c.Guests = names
	b.findsUnfinished = action == plan.AskDiscardBackup
	all, err := b.find(names)
	if err != nil {
		return err
	}
	for i := 0; b.findsUnfinished && i < len(b.unfinished); i++ {
		address := backupAddress(wire.Backup{ID: b.unfinished[i].ID, Instance: b.unfinished[i].Instance})
		asks = append(asks, wire.Ask{Action: string(action), Instance: string(address)})
	}
	if len(all)+len(asks) == 0 {
		return errors.New("there are no backups in pools or folders of their own")
	}
	if own := discardableBackups(all, names); action != plan.AskVerifyBackup && len(own) < len(all) {
		if len(own) == 0 {
			return errors.New("these backups are of other fleets, whose files stay; by its ID, the record forgets one")
		}
		b.c.Notef("Backups of other fleets are left alone: %d.", len(all)-len(own))
		all = own
	}
	if action == plan.AskReleaseBackup {
		if all = slices.DeleteFunc(all, func(one wire.Backup) bool { return one.Hold == nil }); len(all) == 0 {
			return errors.New("none of these backups is held")
		}
	}
	for _, one := range all {
		asks = append(asks, wire.Ask{Action: string(action), Instance: string(backupAddress(one)), Reason: b.note})
	}
	return b.ask(asks...)
}

func (b *backupCommand) scan(place string) error {
	if err := checkPlace(place); err != nil {
		return err
	}
	ask := wire.Ask{Action: string(plan.AskScanBackups), Instance: string(plan.ScannedFolder), Name: place}
	if a, err := spec.ParseAddress(place); err == nil && a.Kind() == "pool" {
		ask.Instance, ask.Name, ask.Host = string(a), "", b.host
	} else if b.host != "" {
		return cli.UsageError(b.cmd, "-host goes with a pool, and "+place+" is read by the controller")
	} else if err == nil && a.Kind() == "bucket" {
		ask.Instance, ask.Name = string(a), ""
	}
	return b.ask(ask)
}
