package state

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// NamedDisk is a disk of an instance with the name that it has in backups.
type NamedDisk struct {
	Name  string
	Index int // in Instance.Disks
	Disk
}

// BackedUpDisks returns the disks that hold the guest's data. They are called root, ephemeral, data1, data2 and so on,
// or by the address of their volume.
func (in *Instance) BackedUpDisks() (all []NamedDisk) {
	data := 0
	for i, d := range in.Disks {
		switch {
		case d.CDROM, d.Borrowed:
		case d.IsVolume():
			all = append(all, NamedDisk{string(d.Volume.Address.Local()), i, d})
		case d.Role == DiskData:
			data++
			all = append(all, NamedDisk{DiskData + strconv.Itoa(data), i, d})
		case d.Role == "root", d.Role == "ephemeral":
			all = append(all, NamedDisk{d.Role, i, d})
		}
	}
	return all
}

// Replacement pairs a disk in a backup with the disk of an instance that it replaces.
type Replacement struct {
	From BackupDisk
	To   NamedDisk
}

// Replacements decides which disks of an instance a restore replaces. only, unless it is "", names one disk of the
// backup. The error completes "it can't be restored: ".
func (b *Backup) Replacements(in *Instance, only string) (all []Replacement, err error) {
	var names []string
	for _, r := range b.pair(in) {
		names = append(names, r.From.Name)
		switch {
		case only != "" && only != r.From.Name:
		case r.To.Name == "":
			return nil, fmt.Errorf("it has no disk for %s: give it one, or restore the others with -disk", r.From.Name)
		case r.From.Bytes > r.To.Bytes:
			return nil, fmt.Errorf("%s has %d MiB in the backup, and its %s only %d: make that larger first",
				r.From.Name, (r.From.Bytes+1<<20-1)>>20, r.To.Name, r.To.Bytes>>20)
		default:
			all = append(all, r)
		}
	}
	if len(all) == 0 {
		return nil, fmt.Errorf("the backup has no disk %q, but %s", only, strings.Join(names, ", "))
	}
	return all, nil
}

// pair finds a disk of the instance for each of the backup: the same volume, the same file, or else the same name,
// which for a data disk is only its position. Another instance's remaining volumes and data disks are taken in their
// order.
func (b *Backup) pair(in *Instance) []Replacement {
	pairs, free := make([]Replacement, len(b.Disks)), in.BackedUpDisks()
	isFurther := func(name string) bool { return name != "root" && name != "ephemeral" }
	for _, fits := range []func(BackupDisk, NamedDisk) bool{
		func(from BackupDisk, to NamedDisk) bool { return from.Volume != "" && from.Volume == to.Volume.UUID },
		func(from BackupDisk, to NamedDisk) bool { return b.UUID == in.UUID && from.Path == to.Path },
		func(from BackupDisk, to NamedDisk) bool { return from.Name == to.Name },
		func(from BackupDisk, to NamedDisk) bool {
			return b.UUID != in.UUID && isFurther(from.Name) && isFurther(to.Name)
		},
	} {
		for i, from := range b.Disks {
			at := slices.IndexFunc(free, func(to NamedDisk) bool { return fits(from, to) })
			if pairs[i].From = from; pairs[i].To.Name == "" && at >= 0 {
				pairs[i].To = free[at]
				free = slices.Delete(free, at, at+1)
			}
		}
	}
	return pairs
}

// trashRestoredOver moves the disks that a restore has replaced to the trash. Each gets an entry of its own, because
// their pools may differ. That of the root disk is the one that a revert looks for.
func (t *transition) trashRestoredOver(op *Operation, in *Instance, old []Disk) {
	for i, d := range old {
		id := in.UUID + "-" + op.ID
		if d.Role != "root" {
			id += "-" + strconv.Itoa(i)
		}
		t.Trash = t.Trash.With(id, &Trash{
			ID: id, Instance: in.Address, UUID: in.UUID, Host: in.Host, Pool: in.PoolOf(d), Disks: []Disk{d},
			Operation: op.ID, At: t.Time, Expires: t.Time.Add(max(in.TrashRetention, d.Volume.TrashRetention)),
		})
	}
}

// recordRestore gives restored volumes their new files.
func (t *transition) recordRestore(op *Operation) {
	if in, ok := t.Instances.Get(string(op.Instance)); ok && op.Kind == FromBackup {
		t.recordAttachedVolumes(in)
	}
}
