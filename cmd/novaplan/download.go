package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/diskfile"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/progress"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/internal/throughput"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/spec"
)

const downloadLong = `Download writes one disk, as it was at one instant, into a sparse file that needs no other file.
SOURCE is a guest, volume.NAME or snapshot.NAME. With -backup, the disk comes from a backup of that
guest or volume. The file is raw if its name ends in .raw or .img, and otherwise qcow2.

A guest keeps running. Its disk is first copied within its pool, which needs room for that, so a slow
download doesn't slow the guest. That copy is deleted afterwards.

If a large download is interrupted, the same command goes on with it. Its partial file stays for that,
and the copy of a guest's disk stays in the trash until it is a day old.` + namesHelp

// downloadCommand holds the flags of download.
type downloadCommand struct {
	backupCommand
	backup, disk, format string
	force                bool
}

func newDownload(c *cli.Context) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "download SOURCE FILE",
		Short: "Write a guest's disk, a volume, a snapshot or a backup into a file",
		Long:  downloadLong,
		Example: `  novaplan download web-0 web.qcow2
  novaplan download volume.data data.raw
  novaplan download snapshot.golden golden.qcow2
  novaplan download db db.raw -backup latest -disk volume.data`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) != 2 {
				return cli.UsageError(cmd, "download wants a source and a file, as in download web-0 web.qcow2")
			}
			return nil
		},
	}
	d := &downloadCommand{backupCommand: backupCommand{c: c, cmd: cmd}}
	addSimulationFlag(cmd.Flags(), &d.flags.Simulate)
	cmd.Flags().StringVar(&d.backup, "backup", "", "read the backup with this `ID`, or with latest the newest sound one")
	cmd.Flags().StringVar(&d.disk, "disk", "", "take this `DISK`, such as data1 or volume.data, instead of the root disk")
	cmd.Flags().StringVar(&d.format, "format", "", "write the `FORMAT` qcow2 or raw, whatever the file is called")
	cmd.Flags().BoolVar(&d.force, "force", false, "replace the file if it exists")
	cmd.RunE = func(cmd *cobra.Command, args []string) error { return d.run(cmd.Context(), args[0], args[1]) }
	return cmd
}

func (d *downloadCommand) run(ctx context.Context, source, path string) error {
	format, err := d.formatOf(path)
	if err != nil {
		return err
	}
	address, err := d.resolve(ctx, source)
	if err != nil {
		return err
	}
	ctx, stop := cli.WithHangup(ctx)
	defer stop()
	file, err := diskfile.Create(path, format, string(address)+" "+d.disk)
	if err != nil {
		return err
	}
	defer file.Discard()
	install := file.Replace
	if !d.force {
		if install = file.Install; file.IsTaken() {
			return fmt.Errorf("%s exists already: name another file, or use -force", path)
		}
	}
	disk, err := d.receive(ctx, address, file)
	if ctx.Err() != nil {
		err = fmt.Errorf("interrupted: %s was not written", path)
	}
	if err != nil && file.Bookmark() != "" {
		d.c.Notef("%s has what has arrived. The same command goes on with it.", file.Partial())
	}
	if err == nil {
		err = install()
	}
	if err != nil {
		return err
	}
	what := strings.Join(slices.Compact([]string{disk.Name, string(address.Local())}), " of ")
	fmt.Fprintf(d.c.Out, "Wrote %s: %s as of %s, %s with %s of data, as %s.\n", path, what,
		phrase.Time(disk.At), phrase.Bytes(disk.Bytes), phrase.Bytes(file.Written()), format)
	if len(disk.Others) > 0 && d.disk == "" {
		d.c.Notef("It also has %s, which -disk downloads.", phrase.List(disk.Others, 8))
	}
	return nil
}

// formatOf returns the format of the file to write.
func (d *downloadCommand) formatOf(path string) (string, error) {
	switch ending := strings.ToLower(filepath.Ext(path)); {
	case path == "-":
		return "", cli.UsageError(d.cmd, "the data comes in no order, so it can't go into a pipe: name a file")
	case d.format == diskfile.Raw, d.format == diskfile.Qcow2:
		return d.format, nil
	case d.format != "":
		return "", cli.UsageError(d.cmd, "-format is qcow2 or raw; qemu-img convert makes other formats from those")
	case ending == ".raw", ending == ".img":
		return diskfile.Raw, nil
	case slices.Contains([]string{".vmdk", ".vdi", ".vhd", ".vhdx", ".ova", ".gz", ".xz", ".zst"}, ending):
		return "", cli.UsageError(d.cmd, "download writes no "+ending+" file: name a .qcow2 or .raw file, and convert that")
	}
	return diskfile.Qcow2, nil
}

// resolve returns the address of what is to be read.
func (d *downloadCommand) resolve(ctx context.Context, source string) (spec.Address, error) {
	if d.backup == "" {
		if a, err := spec.ParseAddress(cli.RequoteKey(source)); err == nil &&
			(a.Kind() == "snapshot" || a.Kind() == "backup") {
			return a, nil
		}
		m, err := d.flags.Names(ctx, d.c, ".", "download", source).Guests("volume").FindOne(source)
		if err == nil {
			return m.Recorded()
		}
		if all, _ := d.find([]string{source}); len(all) == 1 && all[0].ID == source {
			return backupAddress(all[0]), nil
		}
		return "", err
	}
	all, err := d.find([]string{source})
	if err != nil {
		return "", err
	}
	var choices []string
	for _, b := range slices.Backward(all) {
		isLatest := d.backup == wire.LatestBackup && b.Flaw == "" &&
			!slices.ContainsFunc(all, func(o wire.Backup) bool { return o.Instance != b.Instance || b.Origin != nil })
		if isLatest || b.ID == d.backup || b.ID == source && d.backup == wire.LatestBackup {
			return backupAddress(b), nil
		}
		if d.backup == wire.LatestBackup && b.Flaw != "" {
			d.c.Notef("%s is passed over: %s", b.ID, b.Flaw)
		}
		choices = append(choices, b.ID)
	}
	return "", &wire.Error{Code: wire.CodeNotFound, Message: fmt.Sprintf("which backup of %s is %q?", source, d.backup),
		Detail: []string{"Give -backup an ID. The newest are " + phrase.List(choices, 3) + "."}}
}

// open connects to the controller. Only a disk that has to be copied first needs one that can change the record.
func (d *downloadCommand) open(ctx context.Context, address spec.Address) (*connect.Session, error) {
	at := d.flags.Locate(d.c, ".", "download")
	if kind := address.Kind(); kind == "snapshot" || kind == "backup" {
		session, err := connect.OpenExisting(ctx, at)
		if err != nil || session.Local == nil {
			return session, err
		}
		s, ok := session.Local.State().Snapshots.Get(string(address.In(d.c.Tenant)))
		if !ok || !slices.ContainsFunc(s.Parts, state.SnapshotPart.IsBase) {
			return session, nil
		}
		if err := session.Close(); err != nil {
			return nil, err
		}
	}
	session, err := connect.OpenShared(ctx, at, reconcile.Options{Parallelism: defaultParallelism})
	if err == nil && session.Local != nil && session.Local.State().OpenOperations() > 0 { // They would resume unasked.
		return nil, errors.Join(&wire.Error{Code: wire.CodeRefused, Message: "an earlier command has left work unfinished",
			Detail: []string{"`novaplan apply` finishes it, and `novaplan cancel` withdraws it."}}, session.Close())
	}
	return session, err
}

// receive writes the disk into the file, and shows the progress.
func (d *downloadCommand) receive(
	ctx context.Context, address spec.Address, file *diskfile.File,
) (disk *wire.DownloadedDisk, err error) {
	session, err := d.open(ctx, address)
	if err != nil {
		return nil, err
	}
	defer session.Close()
	if session.Local != nil {
		defer session.Local.Handler.AwaitDownloads()
	}
	reporter := progress.NewText(d.c, &wire.Plan{})
	defer reporter.Close()
	var meter throughput.Meter
	op := &wire.Operation{ID: "download", Action: "download", Phase: "running", Instance: string(address)}
	req := wire.DownloadRequest{Address: session.Qualify(string(address)), Disk: d.disk, By: cli.UserAtHost()}
	req.Bookmark = file.Bookmark()
	err = session.Download(ctx, req, func(p wire.DiskPiece, data []byte) error {
		switch {
		case p.Disk != nil:
			if disk = p.Disk; disk.GoesOn {
				d.c.Notef("The download goes on after the %s that have arrived before.", phrase.Bytes(file.Written()))
			}
			return file.Begin(disk.Bytes, disk.GoesOn)
		case p.Bookmark == wire.VoidBookmark:
			return file.Forget()
		case p.Bookmark != "":
			return file.Reach(p.Bookmark)
		case len(data) > 0:
			return file.Put(data, p.Offset)
		}
		e := wire.Event{
			At: time.Now(), Operation: op, Step: p.Step, Done: p.Done, Total: p.Total, Remaining: p.Total - p.Done,
		}
		rate, left := meter.Add(throughput.Sample{At: e.At, Done: e.Done, Remaining: e.Remaining})
		e.Rate, e.SecondsLeft = rate, int64(left.Seconds())
		_ = reporter.Report(e) // A closed terminal doesn't end the download.
		return nil
	})
	return disk, err
}
