package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/names"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/planning"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/specdir"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/lang"
)

// restoreCommand is one restore.
type restoreCommand struct {
	*backupCommand
	isFresh bool // what it creates doesn't come back from the trash
	request wire.Ask
	at      restoreTarget
	site    siteFlags
}

func newRestore(c *cli.Context) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "restore ADDRESS|-copy ADDRESS...|-all",
		Short: "Bring an instance, or some of its disks, back from a backup, a snapshot or the trash",
		Long: `Restore replaces the disks of a guest, or a volume, with those of a backup or a snapshot. By default it
takes the newest undamaged backup. It asks first. A running guest is shut down once the restored disks
are ready, and then started on them. The replaced disks go to the trash.

If nothing exists at ADDRESS, restore creates it, writes its blocks to restored-NAME.np.hcl, and leaves
the new guest stopped. Use this to make a copy beside the original, or to restore into another fleet. A
guest whose host is fenced is restored on another host. With -replica it starts on its replica instead,
whatever its on_host_loss and max_age say, also if that is in doubt or lacks a disk.

To test backups, run restore -copy with some guests. Each gets a copy under a new name, which is started
with its NICs unplugged. -unplugged does the same for a new ADDRESS.

With -trash, restore copies the disks that a failover, a restore or a rebuild has replaced. Use this to
read the last writes of a dead host in a second guest or in a volume, while the first guest runs on.

After the loss of a whole site, run restore -all in the unchanged folder. It applies the hosts, scans
every place that the backup blocks name, or only that of -from, and brings back every guest and volume
from its newest backup, with its UUID and addresses. It asks for your word that the originals are off.
It leaves out what may have a newer backup in a place that it can't read, and then exits with 1. Run it
again to go on after a failure.

Use restore for lost or damaged data. Use revert to undo a restore, rebuild or resize, undelete to bring
back a terminated guest from the trash, and rollback for a bad edit of the spec.` + undoHelp + nameHelp,
		Example: `  novaplan restore instance.db
  novaplan restore instance.db -disk volume.data -backup db-20261218T160500Z-k3xq7tmw2a
  novaplan restore instance.db -snapshot before_pg17
  novaplan restore instance.db_test -snapshot before_pg17    # make a copy
  novaplan restore instance.db_copy -backup db-20261218T160500Z-k3xq7tmw2a
  novaplan restore -copy db web    # test their newest backups
  novaplan restore instance.db_held -trash 12-1    # read a dead host's disks
  novaplan restore volume.db_root -trash 12-1 -disk root
  novaplan restore instance.db -from /mnt/backups
  novaplan restore instance.db -replica
  novaplan restore -all
  novaplan restore -all -from bucket.offsite`,
	}
	r := &restoreCommand{backupCommand: newBackupCommand(c, cmd)}
	r.addHostFlag()
	r.request.Action = string(plan.AskRestore)
	addAsAppliedFlag(cmd, &r.flags)
	ask := &r.request
	cmd.Flags().StringVar(&ask.Name, "backup", "",
		"restore the backup with this `ID`; the default is latest, the newest undamaged one")
	copies := cmd.Flags().Bool("copy", false, "restore each guest into a new one, and start that with its NICs unplugged")
	unplugged := cmd.Flags().Bool("unplugged", false, "if restore creates the instance, start it with its NICs unplugged")
	cmd.Flags().StringVar(&ask.Snapshot, "snapshot", "", "restore the snapshot with this `NAME`, instead of a backup")
	trash := cmd.Flags().String("trash", "", "restore the replaced disks with this `NAME` in novaplan trash list")
	cmd.Flags().BoolVar(&ask.Replica, "replica", false, "start a guest whose host is fenced on its replica")
	disks := cmd.Flags().StringArray("disk", nil,
		"restore only the disk `NAME` from backup list -o wide; NAME=OTHER writes it to another disk; repeatable")
	cmd.Flags().StringVar(&ask.From, "from", "",
		"take the backup from `PLACE`: a folder on the controller, pool.NAME or bucket.NAME")
	pool := cmd.Flags().String("pool", "",
		"if restore creates the instance, put its disks into the pool with this `NAME`")
	network := cmd.Flags().String("network", "",
		"if restore creates the instance, connect it to the network with this `NAME`")
	r.addSiteFlags()
	cmd.RunE = func(_ *cobra.Command, args []string) (err error) {
		r.at = restoreTarget{
			Pool: blockAddress("pool", *pool), Network: blockAddress("network", *network), Unplugged: *unplugged || *copies,
		}
		switch err = cmp.Or(r.checkSiteFlags(args), checkPlace(ask.From), r.chooseTrash(*trash)); {
		case err != nil:
			return err
		case ask.Replica && (r.site.all || len(*disks) > 0 || ask.Name+ask.Snapshot+ask.From != ""):
			return cli.UsageError(cmd, "-replica doesn't go with -all, -backup, -disk, -from or -snapshot")
		case r.site.all:
			return r.restoreAll()
		case *copies && (len(args) == 0 || len(*disks) > 0 || ask.Snapshot != "" || ask.Replica):
			return cli.UsageError(cmd, "-copy wants guests or IDs of backups, and no -disk, -replica, -snapshot or -trash")
		case len(args) != 1 && !*copies || ask.From == "" && r.host != "":
			return cli.UsageError(cmd, "restore wants one address, such as instance.db; -host goes only with -from")
		case ask.Snapshot != "" && ask.Name+ask.From != "":
			return cli.UsageError(cmd, "-snapshot doesn't go with -backup or -from")
		case slices.Contains(*disks, ""):
			return cli.UsageError(cmd, "-disk wants a name, such as root")
		}
		return r.restore(args, *disks, *copies)
	}
	return cmd
}

// restore restores what the words stand for, in place or into copies.
func (r *restoreCommand) restore(words, disks []string, copies bool) (err error) {
	ask := &r.request
	ask.Disk, ask.Host = strings.Join(disks, ","), r.host
	if ask.Name == wire.LatestBackup {
		ask.Name = ""
	}
	if copies {
		return r.restoreCopies(words)
	}
	ask.Instance, err = r.findSubject(words[0])
	if err != nil {
		return err
	}
	return r.run()
}

// findSubject returns the address that a word stands for. A name may be that of a guest which only backups remember.
func (r *restoreCommand) findSubject(word string) (string, error) {
	in := r.flags.Names(r.cmd.Context(), r.c, ".", "restore", word)
	guests := in.Guests("volume")
	if r.flags.AsApplied {
		guests.Files = nil
	}
	needed := wire.BackupFilter{Of: []string{word}, NoSnapshots: true}
	guests.Past = func() (*names.Directory, error) {
		s, err := r.status(r.cmd.Context(), needed, word)
		if err != nil {
			return nil, err
		}
		return guestsOfBackups(s, r.c.Tenant), nil
	}
	m, err := guests.FindOne(word)
	if e, ok := errors.AsType[*wire.Error](err); ok && e.Code == wire.CodeNotFound && !names.IsAddress(word) {
		e.Detail = append(e.Detail, "To restore into a new guest, give it an address, such as instance.restored.")
	}
	if err != nil {
		return "", err
	}
	a, err := m.Recorded()
	if err == nil && m.Gone {
		err = r.checkNoSuccessor(needed, m, word)
	}
	return string(a), err
}

// checkNoSuccessor refuses the name of a former guest if the restore would replace the disks of another guest at its
// address, or bring back that one's backup.
func (r *restoreCommand) checkNoSuccessor(needed wire.BackupFilter, m names.Match, word string) error {
	s, err := r.status(r.cmd.Context(), needed)
	if err != nil {
		return err
	}
	a := spec.Address(render.LocalText(r.c.Tenant, string(m.Address)))
	own, other := backupsOfGuest(s, a, m), ""
	isOwn := func(uuid string) bool {
		return slices.ContainsFunc(own, func(b wire.Backup) bool { return b.UUID == uuid })
	}
	if len(own) == 0 {
		return noSuchBackup(word)
	}
	newest := own[len(own)-1]
	for i := range s.Backups {
		if b := &s.Backups[i]; r.request.Name == "" && b.Instance == string(a) && b.At.After(newest.At) {
			other = b.Guest.Name
		}
	}
	for i := range s.Instances {
		if in := &s.Instances[i]; a.Covers(spec.Address(in.Address)) && !isOwn(in.UUID) {
			other = in.Name
		}
	}
	if other == "" {
		return nil
	}
	return &wire.Error{
		Code: wire.CodeConflict, Message: fmt.Sprintf("%s had the address %s, which has gone to %s", word, a, other),
		Detail: []string{
			advise.Command("restore instance.restored -backup %s", newest.ID) + " brings it back as a new guest.",
		},
	}
}

// blockAddress makes an address of a label, which may have its kind before it.
func blockAddress(kind, name string) spec.Address {
	if name == "" {
		return ""
	}
	return spec.NewAddress(kind, strings.TrimPrefix(name, kind+"."))
}

func (r *restoreCommand) run() (err error) {
	noteStackOf(r.c, []wire.Ask{r.request})
	r.at.Address = spec.Address(render.LocalText(r.c.Tenant, r.request.Instance))
	if r.request.From != "" && !r.isUnderWay() {
		if err := r.scan(r.request.From); err != nil {
			return err
		}
	}
	needed := wire.BackupFilter{Of: []string{string(r.at.Address), r.request.Name}}
	r.at.Status, err = r.status(r.cmd.Context(), needed, r.request.Instance)
	if err == nil && !r.isRecorded(r.at.Status) { // A new guest is modelled on others.
		r.at.Status, err = r.status(r.cmd.Context(), needed)
	}
	if err != nil {
		return err
	}
	if r.request.Replica && !r.isRecorded(r.at.Status) {
		return fmt.Errorf("%s doesn't exist, so it has no replica; without -replica, it is made from a backup",
			r.at.Address)
	}
	switch {
	case r.isRecorded(r.at.Status):
	case r.request.Snapshot == "" || state.IsInTrash(r.request.Snapshot) || r.at.Address.Kind() == "instance":
		return r.createAndRestore()
	case r.at.Address.Kind() == "volume":
		return fmt.Errorf("%s doesn't exist; to make it from a snapshot, write a volume block with `snapshot = %s`, and apply",
			r.at.Address, blockAddress("snapshot", r.request.Snapshot))
	}
	if err := r.checkPlaceUnnamed(); err != nil {
		return err
	}
	r.c.Guests = []string{r.request.Instance}
	return r.ask(r.request)
}

// isUnderWay reports whether the instance has an unfinished restore. A scan would finish it unnoticed, and after a
// second one, revert would bring back the backup instead of the guest's data.
func (r *restoreCommand) isUnderWay() bool {
	s, err := r.status(r.cmd.Context(), connect.NoBackups(), r.request.Instance) // The scan reports a failure.
	return err == nil && slices.ContainsFunc(s.Pending, func(op wire.Pending) bool {
		if op.Action == string(state.RestoreVolume) {
			return op.Volume == string(r.at.Address)
		}
		recorded := state.Operation{Kind: state.Kind(op.Kind)}
		return recorded.IsRestore() && r.isSubject(wire.Instance{Address: op.Instance})
	})
}

func (r *restoreCommand) isRecorded(s *wire.Status) bool {
	return slices.ContainsFunc(s.Instances, func(in wire.Instance) bool { return in.UUID != "" && r.isSubject(in) }) ||
		slices.ContainsFunc(s.Volumes, func(v wire.Volume) bool {
			return r.isSubject(wire.Instance{Address: v.Address})
		})
}

func (r *restoreCommand) isSubject(in wire.Instance) bool {
	return in.Address == string(r.at.Address) || spec.Address(in.Address).Block() == r.at.Address
}

// checkPlaceUnnamed refuses the flags that only a declared instance heeds.
func (r *restoreCommand) checkPlaceUnnamed() error {
	if r.at.Unplugged {
		return cli.UsageError(r.cmd, r.request.Instance+" exists: instead of -unplugged, write connected = false in its "+
			"nic blocks, and run `novaplan apply` first")
	}
	if r.at.Pool != "" || r.at.Network != "" {
		return cli.UsageError(r.cmd, r.request.Instance+" exists: its block says where it is, not -pool or -network; "+
			"edit that, and run `novaplan apply` first")
	}
	return nil
}

// createAndRestore restores an instance that the record lacks, and declares it first if the folder lacks it too.
func (r *restoreCommand) createAndRestore() error {
	if err := r.load(); err != nil {
		return err
	}
	chosen, notes, err := r.chooseSource()
	if err != nil {
		return err
	}
	for _, note := range notes {
		r.c.Warnf("%s", note)
	}
	file := ""
	if r.at.Block() == nil && r.at.volume() == nil {
		file, err = r.declare(chosen)
	} else {
		err = r.checkPlaceUnnamed()
	}
	if err == nil {
		err = r.create(chosen, file)
	}
	if err != nil {
		r.explainFailure(file, chosen)
		return err
	}
	r.flags.Edits, r.flags.Overlay = nil, nil
	if r.request.Snapshot == "" {
		r.request.Name = chosen.ID
	}
	r.flags.AutoApprove = r.flags.AutoApprove || file != "" // It replaces only the empty disks that were just approved.
	if err = r.ask(r.request); err != nil {
		r.noteEmpty(chosen)
	} else if r.at.Unplugged && !r.at.isVolume() {
		flags := r.flags
		flags.Asks = asksFor(string(plan.AskStart), []string{r.request.Instance})
		err = runRecorded(r.c, r.cmd, ".", wire.From{}, &flags, "start")
	}
	return err
}

func (r *restoreCommand) load() error {
	source := r.flags.Source
	p, err := planning.Load(r.cmd.Context(), r.c, ".", &source, "restore")
	if err == nil {
		r.at.Spec = p.Spec
	}
	return err
}

// declare drafts the blocks for the instance of a backup, and returns the name of their file.
func (r *restoreCommand) declare(backup wire.Backup) (_ string, err error) {
	var text string
	if state.IsInTrash(backup.ID) && len(r.at.Spec.Pools) > 1 {
		r.at.Pool = cmp.Or(r.at.Pool, r.at.poolAt(backup.Where))
	}
	if r.at.isVolume() {
		text, err = declareVolume(backup, r.request.Disk, r.at)
	} else {
		text, err = declareInstance(backup, r.at)
		if _, warning := r.at.securityGroups(backup); err == nil && warning != "" {
			r.c.Warnf("%s: %s", r.at.Address, warning)
		}
		if notes := r.at.likenessOf(backup).notes(backup); err == nil && len(notes) > 0 {
			r.c.Notef("%s\n", strings.Join(notes, "\n"))
		}
	}
	if err != nil {
		return "", err
	}
	name := "restored-" + spec.GuestName(r.at.Address.Label()) + ".np.hcl"
	formatted, diags := lang.Format(name, []byte(text))
	if diags.HasErrors() {
		return "", diags
	}
	if _, err := os.Lstat(name); err == nil {
		return "", fmt.Errorf("can't declare %s: the file %s exists; rename it", r.at.Address, name)
	}
	r.flags.Edits = &specdir.Edits{}
	r.flags.Edits.Create(".", name, formatted)
	r.flags.Overlay = r.flags.Edits.Overlay
	return name, r.load()
}

// create makes the instance, unless it is plain already that it couldn't take the backup.
func (r *restoreCommand) create(backup wire.Backup, file string) error {
	if err := checkBackupFits(backup, r.request.Disk, r.at); err != nil {
		return fmt.Errorf("%s can't be restored: %w", r.at.Address, err)
	}
	if file != "" && r.at.isVolume() {
		r.c.Notef("Its block goes into %s. A second plan then fills %s from %s.\n", file, r.at.Address, backup.ID)
	} else if file != "" {
		then := "stays stopped until that file says otherwise"
		if r.at.Unplugged {
			then = "is started with its NICs unplugged"
		}
		r.c.Notef("Its blocks go into %s. %s is made with empty disks, gets those of %s, and %s.\n",
			file, r.at.Address, describeSource(backup), then)
	}
	flags := r.flags
	flags.Target, flags.EmptyFor = []string{r.request.Instance}, backup.ID
	if r.isFresh {
		flags.Fresh = []string{string(plan.FreshAll)}
	}
	return runApply(r.c, r.cmd, ".", &flags, "restore")
}

// explainFailure says what is left of an attempt to create the instance. file may be "".
func (r *restoreCommand) explainFailure(file string, backup wire.Backup) {
	if file != "" && !r.flags.Edits.IsWritten() {
		if cpu, _ := spec.ParseCPUChoice(r.at.likenessOf(backup).ExtraSpecs); cpu != "" && !r.at.isVolume() {
			for _, text := range r.flags.Edits.Overlay {
				r.c.Notef("\nIf no host has the original's CPU, save this as %s, edit its extra_specs, and run %s:\n\n%s",
					file, adviseRestore(r.at.Address, backup), text)
			}
		}
		return
	}
	const patience = 10 * time.Second // It runs after Ctrl-C too.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.cmd.Context()), patience)
	defer cancel()
	s, err := r.status(ctx, connect.NoBackups())
	switch {
	case err == nil && r.isRecorded(s):
	case file == "":
		return
	case err == nil && slices.ContainsFunc(s.Instances, r.isSubject):
		r.c.Notef("\n%s was not created, but the applied spec has it, so %s stays. To give up, remove that file "+
			"and apply.", r.at.Address, file)
	default:
		r.c.Notef("\n%s stays. An apply would make an empty guest of it: to give up, remove it.", file)
	}
	r.noteEmpty(backup)
}

func (r *restoreCommand) noteEmpty(backup wire.Backup) {
	r.c.Notef("\n%s has no data yet. To try again: %s", r.at.Address, adviseRestore(r.at.Address, backup))
}
