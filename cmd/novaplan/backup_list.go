package main

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/names"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/spec"
)

// selectBackups returns the backups that words stand for, the oldest first: IDs, and addresses of instances, their
// blocks or their modules. It adds those whose backupAddress is in more. Without either it returns all.
func selectBackups(all []wire.Backup, words []string, more map[spec.Address]bool) ([]wire.Backup, error) {
	matches := func(b wire.Backup, name string) bool {
		return name == b.ID || name == string(backupAddress(b)) ||
			names.IsAddress(name) && spec.Address(name).Covers(spec.Address(b.Instance))
	}
	for _, name := range words {
		if !slices.ContainsFunc(all, func(b wire.Backup) bool { return matches(b, name) }) {
			return nil, noSuchBackup(name)
		}
	}
	return slices.DeleteFunc(slices.Clone(all), func(b wire.Backup) bool {
		return len(words)+len(more) > 0 && !more[backupAddress(b)] &&
			!slices.ContainsFunc(words, func(name string) bool { return matches(b, name) })
	}), nil
}

// backupsOfGuest returns the backups of the guest that a word has matched at an address, the oldest first. It includes
// those made under its other names. For a name, it leaves out those of other guests at that address.
func backupsOfGuest(s *wire.Status, a spec.Address, m names.Match) []wire.Backup {
	uuids := map[string]bool{}
	for i := range s.Instances {
		if in := &s.Instances[i]; in.Address == string(a) && m.Includes(in.Name) {
			uuids[in.UUID] = true
		}
	}
	there := slices.DeleteFunc(slices.Clone(s.Backups), func(b wire.Backup) bool { return b.Instance != string(a) })
	for i := range there {
		if m.Includes(there[i].Guest.Name) {
			uuids[there[i].UUID] = true
		}
	}
	return slices.DeleteFunc(there, func(b wire.Backup) bool { return !uuids[b.UUID] })
}

func noSuchBackup(word string, hints ...string) error {
	return &wire.Error{
		Code: wire.CodeNotFound, Message: "there is no backup that is called, or is of, " + word,
		Detail: append(hints, "`novaplan backup list` shows what there is, and backup scan finds more."),
	}
}

// guestsOfBackups returns the guests that the backups of a status are of. The status lacks the prefix of tenant.
func guestsOfBackups(s *wire.Status, tenant string) *names.Directory {
	d := &names.Directory{Tenant: tenant}
	for i := range s.Backups {
		b := &s.Backups[i]
		d.Entries = append(d.Entries, names.Entry{Address: spec.Address(b.Instance).In(tenant), Name: b.Guest.Name})
	}
	return d
}

// backupAddress returns the address by which a request names a backup.
func backupAddress(b wire.Backup) spec.Address {
	return spec.NewAddress("backup", b.ID).In(spec.Address(b.Instance).Tenant())
}

// listBackups writes backups as a table. It names the columns that it leaves out in notes.
func listBackups(w, notes io.Writer, all []wire.Backup, o render.Options) error {
	if len(all) == 0 {
		_, err := fmt.Fprintln(w, "There are no backups in pools or folders of their own.")
		return err
	}
	const minute = "2006-01-02 15:04"
	t := o.Table()
	t.Spare = []string{"MADE", "STORED", "IN", "DISKS", "GUEST", "CHECKED", "HOW", "WHY FULL", "CAUSE"}
	t.Row("BACKUP", "OF", "MADE", "KIND", "STORED", "DISKS", "IN", "CHECKED", "HOW", "GUEST", "CAUSE", "WHY FULL")
	guest := render.GuestColumn(all, func(b *wire.Backup) (string, string) { return b.Instance, b.Guest.Name })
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
		if slices.ContainsFunc(b.Disks, func(d wire.BackupDisk) bool { return d.Compared }) {
			kind += ", read again"
		}
		if b.Hold != nil {
			kind += ", HELD"
		}
		if b.Flaw != "" {
			kind, checked = kind+", DAMAGED", "" // The column of the check may be left out.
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
		t.Row(b.ID, render.Printable(of), b.At.Local().Format(minute), kind, phrase.Bytes(stored),
			render.Printable(strings.Join(disks, ",")), where, checked, b.How, guest(&b), describeCause(b),
			render.Printable(b.WhyFull))
	}
	if err := t.Write(w, notes); err != nil {
		return err
	}
	_, err := io.WriteString(w, render.BackupFlaws(all))
	return err
}

// describeCause says by which count of keep a backup goes.
func describeCause(b wire.Backup) string {
	switch {
	case b.Asked:
		return "by hand"
	case b.Unchanged:
		return "schedule, unchanged"
	}
	return "schedule"
}
