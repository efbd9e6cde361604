package state

import "github.com/novaplan/novaplan/spec"

// hasOwnSource reports whether the snapshot or backup that is to fill a volume belongs to the volume's stack.
func (st State) hasOwnSource(op *Operation) bool {
	if s := op.SourceSnapshot(); s != nil {
		return s.Address.Tenant() == op.Volume.Address.Tenant()
	}
	b := st.SourceOf(op.Backup)
	return st.Level >= levelRealSize && op.Action == RestoreVolume && b != nil &&
		(b.Instance.Tenant() == op.Volume.Address.Tenant() || b.hasOriginalOf(op.Volume))
}

// noteRestoredVolume lets a revert find the file that an unattached volume had. A volume without an image gets the
// properties that the restored system boots with.
func (t *transition) noteRestoredVolume(op *Operation, v *Volume) {
	if t.Level < levelRealSize {
		return
	}
	if old, ok := t.Trash.Get(v.UUID + "-" + op.ID); ok {
		trash := *old
		trash.RestoredOver, trash.Empty = v.UUID, op.fills()
		t.Trash = t.Trash.With(trash.ID, &trash)
	}
	if b := t.SourceOf(op.Backup); b != nil && op.SourceSnapshot() == nil && v.Image == nil &&
		len(b.Guest.Properties) > 0 && (b.Instance.Kind() == "volume" || op.Backup.Disk == "root") {
		t.editVolume(v.Address, func(v *Volume) { v.Image = &VolumeImage{Properties: b.Guest.Properties} })
	}
}

// AsSnapshot describes a trash entry as a temporary snapshot of v, so that v can be restored from it. The entry must be
// the file that a restore took from v; see Trash.RestoredOver. The snapshot has no checksum.
func (trash *Trash) AsSnapshot(v *Volume) *DiskSnapshot {
	d := trash.Disks[0]
	of := BackupDisk{Name: string(v.Address.Local()), Path: d.Path, Volume: v.UUID, Bytes: d.Bytes}
	return &DiskSnapshot{
		Address: spec.NewAddress("snapshot", "before-"+trash.Name()).In(v.Address.Tenant()),
		Volume:  v.Address, UUID: v.UUID, At: trash.At, Temporary: true,
		Host: trash.Host, Pool: trash.Pool, Disk: d, Parts: []SnapshotPart{{Of: of, Pool: trash.Pool, Disk: d}},
	}
}

// recordVolumeRestore gives an unattached volume its restored file, and moves the old one to the trash.
func (t *transition) recordVolumeRestore(op *Operation, v *Volume) {
	old := &Instance{Address: v.Address, Host: op.To, Disks: []Disk{v.DiskFor(nil)}}
	t.trashByPool(op, old, v.TrashRetention, func(Disk) bool { return true })
	t.recordFilledFile(op)
	t.noteRestoredVolume(op, v)
}
