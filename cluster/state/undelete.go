package state

import "time"

// completeUndelete fixes what comes back: the life that ended, with what the record kept of it. Where it goes, its
// addresses and its settings are the plan's.
func (t *transition) completeUndelete(op *Operation) *Refusal {
	if op.Build == nil || op.To == "" || op.Build.Address != op.Instance {
		return refuse(Invalid, "operation %s: to undelete needs a host and the record of %s", op.ID, op.Instance)
	}
	trash, refused := t.undeletable(op.Build.UUID)
	switch {
	case refused != nil:
		return refused
	case trash.Was == nil:
		return refuse(Invalid, "operation %s: %s is no instance", op.ID, trash.Instance)
	}
	in := *op.Build
	in.Incarnation, in.Size, in.Pool, in.Disks = trash.Was.Incarnation, trash.Was.Size, trash.Pool, trash.Disks
	in.Host, in.Phase, in.Generation = op.To, Building, trash.Was.Generation+1
	op.Size, op.Build = in.Size, &in
	wanted := *trash
	wanted.Wanted = true
	t.keepLonger(&wanted, trash.Was.TrashRetention)
	return nil
}

// completeUndeletedVolume is completeUndelete for a volume: only through which host its file is reached is the plan's,
// and how long it is kept when it goes again.
func (t *transition) completeUndeletedVolume(op *Operation) *Refusal {
	trash, refused := t.undeletable(op.Volume.UUID)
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
	t.keepLonger(&wanted, v.TrashRetention)
	return nil
}

// keepLonger has the trash keep what somebody wants back as long again: should it not come back at once, it isn't
// deleted meanwhile.
func (t *transition) keepLonger(trash *Trash, retention time.Duration) {
	if until := t.Time.Add(retention); until.After(trash.Expires) {
		trash.Expires = until
	}
	t.Trash = t.Trash.With(trash.ID, trash)
}

// undeletable returns what the trash has of a life, when that can still be brought back: from the moment on that its
// files may be deleted, it can't.
func (t *transition) undeletable(uuid string) (*Trash, *Refusal) {
	trash, ok := t.Trash.Get(uuid)
	switch {
	case !ok:
		return nil, refuse(WrongPhase, "the disks of %s are not in the trash any more", uuid)
	case trash.Was == nil && trash.Volume == nil:
		return nil, refuse(Invalid, "nothing is known of %s but its disks", uuid)
	case trash.Doubted:
		return nil, refuse(NotReady, "the record is from an archive: %s may have come back since", trash.Instance)
	case trash.Purged != nil:
		return nil, refuse(WrongPhase, "the disks of %s are being deleted: %s has said so",
			trash.Instance, trash.Purged.By)
	case !t.Time.Before(trash.Expires):
		return nil, refuse(WrongPhase, "the disks of %s were kept until %s",
			trash.Instance, trash.Expires.Format("2006-01-02 15:04:05"))
	}
	return trash, nil
}
