package state

import (
	"cmp"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/spec"
)

// MakesBackup reports whether an operation makes a snapshot because of its instance's backup block.
func (o *Operation) MakesBackup() bool { return o.Snapshot != nil && o.Snapshot.BackupOf != "" }

// backupAllowed lets one backup at a time read the disks of a host.
func (t *transition) backupAllowed(op *Operation) *Refusal {
	in, ok := t.Instances.Get(string(op.Instance))
	if !ok || !op.MakesBackup() {
		return nil
	}
	for _, other := range t.Running() {
		if of, ok := t.Instances.Get(string(other.Instance)); ok && other.MakesBackup() && of.Host == in.Host {
			return refuse(LimitReached, "%s is being backed up, and %s does that one at a time", of.Address, in.Host)
		}
	}
	return nil
}

// Rotates reports whether newer backups take the place of a snapshot: it is of an instance that is there and has a
// backup block, no block of its own keeps it, and it isn't left to a command to discard.
func (st State) Rotates(s *DiskSnapshot) bool {
	if s.BackupOf == "" || s.Asked || st.Desired == nil || st.Desired.Index.Images[s.Address] != nil {
		return false
	}
	want := st.Desired.Index.Instances[s.Instance]
	have, ok := st.Instances.Get(string(s.Instance))
	return want != nil && want.Backup != nil && ok && have.UUID == s.BackupOf
}

// rotate discards the oldest backups of an instance, now that there is a newer one: as many stay as its block says.
func (t *transition) rotate(made *DiskSnapshot) {
	if !t.Rotates(made) {
		return
	}
	var all []*DiskSnapshot
	for _, s := range t.Snapshots.All() {
		if s.BackupOf == made.BackupOf && t.Rotates(s) {
			all = append(all, s)
		}
	}
	backup := t.Desired.Index.Instances[made.Instance].Backup
	slices.SortFunc(all, func(a, b *DiskSnapshot) int { // the newest first
		return cmp.Or(b.At.Compare(a.At), strings.Compare(string(b.Address), string(a.Address)))
	})
	for _, old := range all[min(len(all), max(1, backup.Keep)):] {
		// or the trash would hold more of them than are kept
		t.discardSnapshot(old.Address, min(snapshotRetention, backup.Interval))
	}
}

// outlast keeps the backups of an instance until a command discards them: its root disk is lost, and backups of the new
// one must not take their place.
func (t *transition) outlast(instance spec.Address) {
	in, ok := t.Instances.Get(string(instance))
	if !ok {
		return
	}
	var left []DiskSnapshot
	for _, s := range t.Snapshots.All() {
		if s.BackupOf == in.UUID && !s.Asked {
			left = append(left, *s)
		}
	}
	for i := range left {
		left[i].Asked = true
		t.Snapshots = t.Snapshots.With(string(left[i].Address), &left[i])
	}
}
