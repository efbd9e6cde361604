package state

import (
	"cmp"
	"slices"
	"strings"
)

// Rotates reports whether newer snapshots will replace a snapshot. They do if it was scheduled for an existing instance
// whose backup block has no place, has no snapshot block of its own, and is not marked as Asked.
func (st State) Rotates(s *DiskSnapshot) bool {
	if s.ScheduledFor == "" || s.Asked || st.Desired == nil || st.Desired.Index.Images[s.Address] != nil {
		return false
	}
	want := st.Desired.Index.Instances[s.Instance]
	have, ok := st.Instances.Get(string(s.Instance))
	return want != nil && want.Backup != nil && !want.Backup.HasPlace() && ok && have.UUID == s.ScheduledFor
}

// StepUnsoundPrefix, followed by the path of a scheduled snapshot, is committed by the operation that takes the next
// one if that file is missing, truncated or out of reach. Such a snapshot displaces no other.
const StepUnsoundPrefix = "unsound "

// rotateSnapshots discards an instance's oldest scheduled snapshots beyond the number that its backup block keeps.
func (t *transition) rotateSnapshots(op *Operation, made *DiskSnapshot) {
	if !t.Rotates(made) {
		return
	}
	var all []*DiskSnapshot
	for _, s := range t.Snapshots.All() {
		if s.ScheduledFor == made.ScheduledFor && t.Rotates(s) {
			all = append(all, s)
		}
	}
	backup := t.Desired.Index.Instances[made.Instance].Backup
	slices.SortFunc(all, func(a, b *DiskSnapshot) int { // the newest first
		return cmp.Or(b.At.Compare(a.At), strings.Compare(string(b.Address), string(a.Address)))
	})
	keep, sound := max(1, backup.Keep), 0
	for i, s := range all {
		if t.Level < levelIdentity || !slices.Contains(op.Steps, StepUnsoundPrefix+s.Disk.Path) {
			if sound++; sound <= keep {
				continue
			}
		}
		if i >= keep && t.HeirOf(t.Whole(), s.Address) == nil {
			// A longer retention would let discarded snapshots pile up in the trash.
			t.discardSnapshotAs(Uneventful, s.Address, min(snapshotRetention, backup.Interval))
		}
	}
}
