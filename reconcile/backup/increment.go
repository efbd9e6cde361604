package backup

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// ExplainFull returns what the record knows of why no bitmap had the changes of a disk of in since parent.
func ExplainFull(x *spec.Index, in *state.Instance, b, parent *state.Backup, d state.BackupDisk) state.FullReason {
	var now state.Disk
	if at := slices.IndexFunc(in.Disks, func(one state.Disk) bool { return one.Path == d.Path }); at >= 0 {
		now = in.Disks[at]
	}
	samePath := slices.ContainsFunc(parent.Disks, func(was state.BackupDisk) bool { return was.Path == d.Path })
	sameSize := func(was state.BackupDisk) bool { return was.Path == d.Path && was.Bytes == d.Bytes }
	sameName := slices.ContainsFunc(parent.Disks, func(was state.BackupDisk) bool { return was.Name == d.Name })
	// A host that is no longer in the spec may only have been renamed.
	moved := parent.MadeOn != in.Host && x.Hosts[parent.MadeOn] != nil
	switch raw := now.Format == disk.FileFormat; {
	case !samePath && !sameName:
		return state.FullNewDisk
	case samePath && !slices.ContainsFunc(parent.Disks, sameSize):
		return state.FullResized
	case now.Volume.ReadOnly:
		return state.FullReadOnly
	case raw && !b.Running:
		return state.FullOff
	case moved && (raw || !in.PoolOf(now).Shared):
		return state.FullMoved
	case !samePath:
		return state.FullReplaced
	case !raw:
		return state.FullNoBitmap
	case !parent.Running:
		return state.FullStarted
	case parent.MadeOn == "":
		return state.FullUnmarked
	}
	return state.FullForgotten
}

// StaleMarks returns the backups whose bitmaps nothing will need. That of b's parent stays until the next backup,
// because b may yet fail.
func StaleMarks(st state.State, b *state.Backup) (ids []string) {
	add := func(id string) {
		if id != "" && id != b.Parent && id != b.ID {
			ids = append(ids, id)
		}
	}
	if all := st.BackupsOf(b.UUID); len(all) > 0 {
		add(all[0].ID)
		add(all[0].Parent)
	}
	for _, op := range st.UnstoredBackups(b.UUID) {
		add(op.Backup.Released.ID)
	}
	if u, ok := st.Unfinished.Get(b.UUID); ok {
		for _, id := range u.Attempts {
			add(id)
		}
	}
	return ids
}

// LiveMarks returns the marks that the next backups of a guest and of its volumes may need.
func LiveMarks(st state.State, in *state.Instance) (marks []string) {
	uuids := []string{in.UUID}
	for _, d := range in.AttachedVolumes() {
		uuids = append(uuids, d.Volume.UUID)
	}
	for _, uuid := range uuids {
		if all := st.BackupsOf(uuid); len(all) > 0 {
			marks = append(marks, hypervisor.MarkPrefix+all[0].ID)
		}
		if u, ok := st.Unfinished.Get(uuid); ok {
			for _, d := range u.Disks {
				for _, id := range d.Bitmaps() {
					marks = append(marks, hypervisor.MarkPrefix+id)
				}
			}
		}
	}
	for _, op := range st.Running() {
		if op.IsStoring() && slices.Contains(uuids, op.Backup.Released.UUID()) {
			marks = append(marks, hypervisor.MarkPrefix+op.Backup.Released.ID)
		}
	}
	return marks
}

// IsAlwaysFull reports whether a subject's last few backups are full ones, as are those of a raw disk whose guest is
// off. Its chains never grow long enough to end, so it would stay at the top of its pool for ever.
func IsAlwaysFull(st state.State, uuid string) bool {
	const few = 3
	all := st.BackupsOf(uuid)
	return len(all) >= few && !slices.ContainsFunc(all[:few], func(b *state.Backup) bool { return b.Parent != "" })
}
