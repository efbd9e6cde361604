package render

import (
	"cmp"
	"fmt"
	"io"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

// Snapshots lists the snapshots of instances and volumes.
func Snapshots(w io.Writer, s *wire.Status) error {
	if len(s.Snapshots) == 0 {
		_, err := fmt.Fprintln(w, "There are no snapshots.")
		return err
	}
	var t Table
	t.Row("SNAPSHOT", "OF", "MADE", "DISK", "HOST", "KEPT", "HOW", "GUEST")
	guest := GuestColumn(s.Snapshots, func(one *wire.DiskSnapshot) (string, string) {
		return one.Instance, cmp.Or(one.Contents, &wire.SnapshotContents{}).Guest.Name
	})
	for i := range s.Snapshots {
		one := &s.Snapshots[i]
		of := cmp.Or(one.Instance, one.Volume)
		if one.AllDisks {
			of += " (" + one.Disks + ")"
		}
		t.Row(one.Address, of, one.At.Local().Format("2006-01-02 15:04"), fmt.Sprintf("%d MiB", one.DiskMiB),
			cmp.Or(textIf(one.Shared, "shared"), one.Host), retentionText(one), one.How, guest(one))
	}
	_, err := io.WriteString(w, t.String())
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
