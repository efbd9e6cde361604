package main

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/spec"
)

// selectBackups returns the backups that names stand for, the oldest first: IDs, and addresses of instances or their
// blocks. Without names it returns all.
func selectBackups(all []wire.Backup, names []string) ([]wire.Backup, error) {
	matches := func(b wire.Backup, name string) bool {
		of := spec.Address(b.Instance)
		return name == b.ID || name == string(backupAddress(b)) || name == b.Instance || name == string(of.Block())
	}
	for _, name := range names {
		if !slices.ContainsFunc(all, func(b wire.Backup) bool { return matches(b, name) }) {
			return nil, &wire.Error{
				Code: wire.CodeNotFound, Message: "there is no backup that is called, or is of, " + name,
				Detail: []string{"`novaplan backup -list` shows what there is, and -scan finds more."},
			}
		}
	}
	return slices.DeleteFunc(slices.Clone(all), func(b wire.Backup) bool {
		return len(names) > 0 && !slices.ContainsFunc(names, func(name string) bool { return matches(b, name) })
	}), nil
}

// backupAddress returns the address by which a request names a backup.
func backupAddress(b wire.Backup) spec.Address {
	return spec.NewAddress("backup", b.ID).In(spec.Address(b.Instance).Tenant())
}

// listBackups writes backups as a table.
func listBackups(w io.Writer, all []wire.Backup) error {
	if len(all) == 0 {
		_, err := fmt.Fprintln(w, "There are no backups in pools or folders of their own.")
		return err
	}
	const minute = "2006-01-02 15:04"
	var t render.Table
	t.Row("BACKUP", "OF", "MADE", "KIND", "STORED", "DISKS", "IN", "CHECKED", "HOW", "WHY FULL")
	flaws := ""
	for _, b := range all {
		var stored int64
		var disks []string
		for _, d := range b.Disks {
			stored, disks = stored+d.StoredBytes, append(disks, d.Name)
		}
		kind, checked := "full", b.Checked.Local().Format(minute)
		if b.Parent != "" {
			kind = "incremental"
		}
		if b.Flaw != "" {
			checked = "DAMAGED"
			flaws += fmt.Sprintf("\n%s can't be restored: %s\n", b.ID, render.Printable(b.Flaw))
		}
		of := b.Instance
		if b.Origin != nil {
			of += " of " + (*state.BackupOrigin)(b.Origin).String()
		}
		where := b.Where
		if b.Key != "" {
			where += ", encrypted"
		}
		if len(b.Copies) > 0 {
			where += " (copies: " + strings.Join(b.Copies, ", ") + ")"
		}
		t.Row(b.ID, render.Printable(of), b.At.Local().Format(minute), kind, render.Bytes(stored),
			render.Printable(strings.Join(disks, ",")), where, checked, b.How, render.Printable(b.WhyFull))
	}
	_, err := io.WriteString(w, t.String()+flaws)
	return err
}
