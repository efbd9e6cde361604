package state

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/novaplan/novaplan/internal/advise"
)

// AsBackup returns the snapshot as a backup. It is in no store.
func (s *DiskSnapshot) AsBackup() *Backup {
	b := &Backup{ID: string(s.Address), Instance: s.Instance, UUID: s.UUID, At: s.At}
	for _, p := range s.AllParts() {
		b.Disks = append(b.Disks, p.Of)
		if p.Image != nil && (p.Boot || p.Of.Name == "root") {
			b.Guest.Properties = p.Image.Properties
		}
	}
	if s.Guest != nil {
		b.Guest = *s.Guest
	}
	return b
}

// RecordsFills reports whether a restore can have BackupJob.Fills.
func (st State) RecordsFills() bool { return !st.isBelow(levelDefaults) }

func (o *Operation) fills() bool { return o.Backup != nil && o.Backup.Fills }

// trashRestoredOver moves the disks that a restore or its revert has replaced to the trash. Each gets an entry of its
// own, because their pools may differ. A revert knows them by their IDs; see Trash.Revertible.
func (t *transition) trashRestoredOver(op *Operation, in *Instance, old []Disk) {
	parts := 0
	if t.Level >= levelIdentity {
		parts = len(old)
	}
	for i, d := range old {
		id := in.UUID + "-" + op.ID
		if d.Role != "root" {
			id += "-" + strconv.Itoa(i)
		}
		t.Trash = t.Trash.With(id, &Trash{
			ID: id, Instance: in.Address, UUID: in.UUID, Host: in.Host, Pool: in.PoolOf(d), Disks: []Disk{d},
			Operation: op.ID, At: t.Time, Expires: t.Time.Add(max(in.TrashRetention, t.volumeRetention(d))),
			Parts: parts, PoolLost: op.Recovery.Relocates(d), Empty: op.fills(),
			Newer: t.Level >= levelFailover && op.Kind == RestoreElsewhere,
		})
	}
}

// leavesRevertibleDisks reports whether an operation gives a guest other disks than those on its dead host, in a way
// that a revert can undo.
func (t *transition) leavesRevertibleDisks(op *Operation) bool {
	return op.Kind == RestoreElsewhere || op.Kind == RebuildElsewhere && t.Level >= levelFailover
}

// trashRestoredElsewhere moves to the trash the disks that an instance no longer uses after a restore or a rebuild on
// another host. The disks with its data can be reverted to, should their host come back.
func (t *transition) trashRestoredElsewhere(op *Operation, built *Instance) {
	in, ok := t.Instances.Get(string(op.Instance))
	if !ok || built == nil || !t.leavesRevertibleDisks(op) {
		return
	}
	rest, data := *in, []Disk(nil)
	rest.Disks = nil
	for _, d := range in.Disks {
		switch {
		case slices.ContainsFunc(built.Disks, func(now Disk) bool { return now.Path == d.Path }):
		case slices.ContainsFunc(in.BackedUpDisks(), func(named NamedDisk) bool { return named.Disk == d }):
			data = append(data, d)
		default:
			rest.Disks = append(rest.Disks, d)
		}
	}
	t.trashRestoredOver(op, in, data)
	if len(rest.Files()) > 0 {
		t.trashLeftDisks(op, &rest)
	}
}

// recordRestore gives restored volumes their new files.
func (t *transition) recordRestore(op *Operation) {
	if in, ok := t.Instances.Get(string(op.Instance)); ok && (op.Kind == Restore || op.Recovery.LeavesPool()) {
		t.recordAttachedVolumes(in)
	}
}

// SourceOf returns the backup that a restore brings back, or its snapshot as one. It is nil if that is gone.
func (st State) SourceOf(job *BackupJob) *Backup {
	switch {
	case job == nil:
	case job.Snapshot != nil:
		return job.Snapshot.AsBackup()
	case len(job.IDs) > 0:
		b, _ := st.Backups.Get(job.IDs[0])
		return b
	}
	return nil
}

// Restored returns an instance with the image and the properties that it has after a restore. It doesn't modify in.
func (st State) Restored(in *Instance, job *BackupJob) *Instance {
	b := st.SourceOf(job)
	if b == nil || in.Found != nil {
		return in
	}
	replaced, _ := b.Replacements(in, job.Disk) // After an error, the restore fails.
	at := slices.IndexFunc(replaced, func(r Replacement) bool { return r.To.Name == "root" })
	if at < 0 {
		return in
	}
	next, properties := new(*in), in.InheritedProperties(st.WantedImage(in.Image))
	switch root := b.Guest.Root; {
	case in.IsBlank(): // No edit rebuilds it.
	case root == nil || root.From.Image == "" || replaced[at].From.Name != "root":
		next.RootOrigin = RootUnknown
	case root.From.Digest != "" && root.From.Digest == in.ImageDigest && in.RootOrigin != RootUnknown:
	default:
		next, properties = in.From(root.From), root.Properties
		next.RootOrigin, next.Image = RootRestored, st.nameOfImage(next)
		if st.hasImageOf(next) {
			properties = st.WantedImage(next.Image).Properties
		}
	}
	next.inherit(properties, nil)
	names := BootDifferences(next.PropertiesWith(nil), b.Guest.Properties)
	if len(names) > 0 && st.TellsBootProperties(job, in) {
		properties = withValuesOf(properties, b.Guest.Properties, names)
		next.RootOrigin = cmp.Or(next.RootOrigin, RootRestored)
	}
	next.inherit(properties, st.WantedImage(next.Image))
	st.spareRoot(next)
	return next
}

// TellsBootProperties reports whether the source of a restore says what its system boots with. A copy of one volume
// doesn't. Before levelRealSize, a snapshot of a root disk lacked the properties of an image that had left the spec.
func (st State) TellsBootProperties(job *BackupJob, in *Instance) bool {
	if s := job.Snapshot; s != nil {
		return s.AllDisks || s.Guest != nil || s.IsImage() && (in.Image == "" || st.WantedImage(in.Image) != nil)
	}
	b := st.SourceOf(job)
	return b != nil && b.Instance.Kind() != "volume"
}

// describeRollback says how far a restore has taken a dead host's guest back, and how to get its newer disks.
// It returns "" for other evacuations.
func (t *transition) describeRollback(op *Operation) string {
	if t.Level < levelRealSize || op.Kind != RestoreElsewhere || op.Backup == nil && !op.OntoReplica {
		return ""
	}
	text := ""
	if op.OntoReplica {
		text = fmt.Sprintf("; the replica is %s old", t.Time.Sub(op.DataAt).Round(time.Second))
	} else {
		for _, id := range op.Backup.IDs {
			if b, ok := t.Backups.Get(id); ok {
				text = fmt.Sprintf("; the backup is %s old", t.Time.Sub(b.At).Round(time.Second))
			}
		}
	}
	if op.Doubt != "" {
		text += ", and was taken although " + op.Doubt
	}
	if t.Level >= levelFailover && t.IsProtected(op.Instance) {
		return text + "; the trash holds the newer disks, and " + advise.Command("status") + " says how to read them"
	}
	if t.Level >= levelFailover {
		return text + fmt.Sprintf("; the trash holds the newer disks: once its old host is back, %s goes back to them, "+
			"and %s says how to read them instead", advise.Command("revert %s", op.Instance), advise.Command("status"))
	}
	if in, ok := t.Instances.Get(string(op.Instance)); ok && in.TrashRetention > 0 {
		text += fmt.Sprintf("; for %s after its old host is back, %s fetches the newer disks",
			in.TrashRetention, advise.Command("revert %s", op.Instance))
	}
	return text
}
