package state

import (
	"slices"
	"time"
)

// ReasonDestroy is the code of the reason of the terminations and deletions of a destroy.
const ReasonDestroy = "destroy"

// isDestroy returns Trash.Destroyed for the entry that an operation makes.
func (t *transition) isDestroy(op *Operation) bool {
	return t.Level >= levelRealSize && op.Reason.Code == ReasonDestroy
}

// prepareUndelete takes the incarnation, size and disks from the trash entry. The plan decides the host, IP addresses
// and settings.
func (t *transition) prepareUndelete(op *Operation) *Refusal {
	if op.Build == nil || op.To == "" || op.Build.Address != op.Instance {
		return refuse(Invalid, "operation %s: to undelete needs a host and the record of %s", op.ID, op.Instance)
	}
	trash, refused := t.findRestorableTrash(op.Build.UUID)
	switch {
	case refused != nil:
		return refused
	case trash.Was == nil:
		return refuse(Invalid, "operation %s: %s is no instance", op.ID, trash.Instance)
	}
	in := *op.Build
	in.Incarnation, in.Size, in.Pool, in.Disks = trash.Was.Incarnation, trash.Was.Size, trash.Pool, trash.Disks
	if in.IsVolumeBacked() || t.Level >= levelRealSize {
		in.Disks = slices.Concat(in.Disks, op.Build.AttachedVolumes())
	}
	in.Host, in.Phase, in.Generation = op.To, Building, trash.Was.Generation+1
	op.Size, op.Build = in.Size, &in
	wanted := *trash
	wanted.Wanted = true
	t.extendRetention(&wanted, trash.Was.TrashRetention)
	return nil
}

// prepareVolumeUndelete is prepareUndelete for a volume. The plan decides only its address, its trash retention and the
// host through which its file is reached.
func (t *transition) prepareVolumeUndelete(op *Operation) *Refusal {
	trash, refused := t.findRestorableTrash(op.Volume.UUID)
	switch {
	case refused != nil:
		return refused
	case trash.Volume == nil || op.To == "" || !trash.Pool.Shared && op.To != trash.Host:
		return refuse(Invalid, "operation %s: %s can't come back through %q", op.ID, op.Volume.Address, op.To)
	}
	v := *trash.Volume
	v.Address, v.Host, v.TrashRetention, v.Making = op.Volume.Address, op.To, op.Volume.TrashRetention, true
	op.Volume = &v
	wanted := *trash
	t.extendRetention(&wanted, v.TrashRetention)
	return nil
}

// extendRetention restarts the retention of a trash entry that is to be restored, so that it is not deleted if the
// operation is delayed.
func (t *transition) extendRetention(trash *Trash, retention time.Duration) {
	if until := t.Time.Add(retention); until.After(trash.Expires) {
		trash.Expires = until
	}
	t.Trash = t.Trash.With(trash.ID, trash)
}

// findRestorableTrash returns a trash entry if it can still be restored. It cannot once its files may be deleted.
func (t *transition) findRestorableTrash(uuid string) (*Trash, *Refusal) {
	trash, ok := t.Trash.Get(uuid)
	switch {
	case !ok:
		return nil, refuse(WrongPhase, "the disks of %s are not in the trash any more", uuid)
	case trash.Was == nil && trash.Volume == nil && !trash.Revertible():
		return nil, refuse(Invalid, "nothing is known of %s but its disks", uuid)
	case trash.Doubted:
		return nil, refuse(NotReady, "the record is from an archive: %s may have come back since", trash.Instance)
	case trash.Purged != nil:
		return nil, refuse(WrongPhase, "the disks of %s are being deleted: %s has said so",
			trash.Instance, trash.Purged.By)
	case trash.Over(t.Time):
		return nil, refuse(WrongPhase, "the disks of %s were kept until %s",
			trash.Instance, trash.Expires.Format("2006-01-02 15:04:05"))
	}
	return trash, nil
}
