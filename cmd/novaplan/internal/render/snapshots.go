package render

import (
	"cmp"
	"fmt"
	"io"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/spec"
)

// Snapshots lists the snapshots of instances and volumes. It names the columns that it leaves out in notes.
func Snapshots(w, notes io.Writer, s *wire.Status, o Options) error {
	if len(s.Snapshots) == 0 {
		_, err := fmt.Fprintln(w, "There are no snapshots.")
		return err
	}
	t := o.Table()
	t.Spare = []string{"MADE", "USED", "MESSAGE", "GUEST", "HOST", "DISK", "HOW"}
	t.Row("SNAPSHOT", "OF", "MADE", "DISK", "HOST", "KEPT", "HOW", "GUEST", "USED", "MESSAGE")
	guest := GuestColumn(s.Snapshots, func(one *wire.DiskSnapshot) (string, string) {
		return one.Instance, cmp.Or(one.Contents, &wire.SnapshotContents{}).Guest.Name
	})
	var left []string
	for i := range s.Snapshots {
		one := &s.Snapshots[i]
		of := cmp.Or(one.Instance, one.Volume)
		if one.AllDisks {
			of += " (" + cmp.Or(textIf(!t.Narrow || one.Fewer, one.Disks), "all disks") + ")"
		}
		if one.LeftBehind {
			left = append(left, one.Address)
		}
		t.Row(one.Address, of, one.At.Local().Format("2006-01-02 15:04"), fmt.Sprintf("%d MiB", one.DiskMiB),
			cmp.Or(textIf(one.Shared, "shared"), one.Host), retentionText(one), one.How, guest(one),
			textIf(one.UsedBytes > 0, phrase.RoughBytes(one.UsedBytes)), one.Message)
	}
	if err := t.Write(w, notes); err != nil || left == nil {
		return err
	}
	_, err := fmt.Fprintf(notes, "Not with their guest or volume: %s. %s brings one there.\n",
		phrase.List(left, 8), advise.Command("snapshot move %s", spec.Address(left[0])))
	return err
}

// retentionText describes how long a snapshot is retained.
func retentionText(s *wire.DiskSnapshot) string {
	switch {
	case s.Kept:
		return "by its block"
	case s.Rotated:
		return "scheduled, rotated"
	case s.Backup:
		return "scheduled, until discarded"
	}
	return "until discarded"
}
