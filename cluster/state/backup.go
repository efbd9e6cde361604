package state

import (
	"cmp"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/spec"
)

// BackupRules returns the backup block that applies to an address, or nil.
func (d *Desired) BackupRules(a spec.Address) *spec.Backup {
	if in := d.Index.BackupSubject(a); in != nil {
		return in.Backup
	}
	return nil
}

// BackupHost returns the host against whose limit of backups an operation counts, or "" if it reads for none.
func (st State) BackupHost(op *Operation) spec.Address {
	if !op.ReadsForBackup() {
		return ""
	}
	if in, ok := st.Instances.Get(string(op.Instance)); ok {
		return in.Host
	}
	return op.From
}

// StreamsToBucket reports whether an operation is a backup that reads its disks only as fast as a bucket takes them.
// Such backups have turns of their own, on each host and in the fleet, so that a slow uplink holds up no others.
func (st State) StreamsToBucket(op *Operation) bool {
	return st.Level >= levelDrift && op.IsBackup() && op.Backup != nil && op.Backup.Store.Bucket != ""
}

// checkBackupLimit limits the backups that read disks on each host. As many again may be storing what they have read,
// but no more, because their temporary files would fill the host.
func (t *transition) checkBackupLimit(op *Operation) *Refusal {
	host := t.BackupHost(op)
	if host == "" {
		return nil
	}
	limits := t.Whole().Backup.WithDefaults()
	if op.IsBackup() && op.Backup.Store.InPool() && op.SharesFleetsTurns() && t.IsPoolWritingFull(limits) {
		return refuse(LimitReached, "%d backups are being written into pools", limits.ParallelTotal)
	}
	running, storing, most := 0, 0, limits.ParallelPerHost
	for _, other := range t.Running() {
		if t.StreamsToBucket(other) != t.StreamsToBucket(op) {
			continue
		}
		if other.IsStoring() && other.From == host {
			storing++
		}
		if t.BackupHost(other) != host {
			continue
		}
		if running++; most == 1 && (op.Owner() == "" || op.Owner() == other.Owner() || t.Level < levelDrift) {
			return refuse(LimitReached, "%s is being copied, and %s does that one at a time", other.Subject(), host)
		}
	}
	if running >= most {
		return refuse(LimitReached, "%d backups are under way on %s, the most is %d", running, host, most)
	}
	if running+storing >= 2*most {
		return refuse(LimitReached, "%s has yet to store %d backups that it has read", host, storing)
	}
	return nil
}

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

// HeirOf returns a volume of s that is yet to be filled from a snapshot, or nil.
func (st State) HeirOf(s *spec.Spec, snapshot spec.Address) *spec.Volume {
	for i := range s.Volumes {
		if v := &s.Volumes[i]; v.Snapshot == snapshot && !st.Exists(v.Address) {
			return v
		}
	}
	return nil
}

// pinBackups exempts the backups of an instance from rotation until a command discards them. The instance has lost a
// disk, and backups of the new disk must not replace those of the old one.
func (t *transition) pinBackups(instance spec.Address) {
	in, ok := t.Instances.Get(string(instance))
	if !ok {
		return
	}
	t.pinStoring(in.UUID)
	for _, old := range t.BackupsOf(in.UUID) {
		b := *old
		b.Pinned = true
		t.Backups = t.Backups.With(b.ID, &b)
	}
	var left []DiskSnapshot
	for _, s := range t.Snapshots.All() {
		if s.ScheduledFor == in.UUID && !s.Asked {
			left = append(left, *s)
		}
	}
	for i := range left {
		left[i].Asked = true
		t.Snapshots = t.Snapshots.With(string(left[i].Address), &left[i])
	}
}
