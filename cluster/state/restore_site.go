package state

import (
	"maps"
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// An operation that Revives brings a guest or volume of a lost fleet back with its UUID. That fleet may still live, as
// in a drill. Both fleets then make backups under one UUID, and RestoredIn tells whose they are.

// HasRevived reports whether the fleet has begun to bring back the guests of a lost one.
func (st State) HasRevived() bool {
	for _, in := range st.Instances.All() {
		if in.RestoredIn != "" {
			return true
		}
	}
	for _, op := range st.Operations.All() {
		if op.Revives() {
			return true
		}
	}
	return false
}

// FormerAddress returns the address that the subject of a backup has in its own fleet, with its stack. The record files
// the backups of all stacks of another fleet under its host stack.
func (b *Backup) FormerAddress() spec.Address {
	if b.Origin == nil {
		return b.Instance
	}
	return b.Instance.In(b.Origin.Stack)
}

// hasOriginalOf reports whether a volume was brought back from the fleet and the stack that have made the backup of it.
func (b *Backup) hasOriginalOf(v *Volume) bool {
	return v.RestoredIn != "" && b.FormerAddress().Tenant() == v.Address.Tenant() &&
		slices.ContainsFunc(b.Disks, func(d BackupDisk) bool { return d.Volume == v.UUID })
}

// checkRevival refuses to bring a UUID back that the record has already, so that no guest exists twice.
func (t *transition) checkRevival(op *Operation, uuid string) *Refusal {
	if refused := t.requireLevel(levelDrift); refused != nil {
		return refused
	}
	b := t.SourceOf(op.Backup)
	if b == nil || b.FormerAddress().Tenant() != op.Subject().Tenant() ||
		b.UUID != uuid && !slices.ContainsFunc(b.Disks, func(d BackupDisk) bool { return d.Volume == uuid }) {
		return refuse(Invalid, "%s needs a backup of %s from its own stack", op.ID, uuid)
	}
	for _, in := range t.Instances.All() {
		if in.UUID == uuid {
			return refuse(WrongPhase, "%s is back already, as %s", op.Subject(), in.Address)
		}
	}
	for _, v := range t.Volumes.All() {
		if v.UUID == uuid {
			return refuse(WrongPhase, "%s is back already, as %s", op.Subject(), v.Address)
		}
	}
	return nil
}

// noteAwaited keeps State.Awaited up to date with approved operations.
func (t *transition) noteAwaited(ops []Operation) {
	if t.Level < levelFailover {
		return
	}
	for i := range ops {
		op := &ops[i]
		if (op.Action == Create || op.Action == CreateVolume || op.Action == Adopt) && t.Awaited.Len() > 0 {
			t.Awaited = t.Awaited.Without(string(op.Subject()))
		}
		if op.Backup == nil || len(op.Backup.Awaited) == 0 {
			continue
		}
		for a := range t.Awaited.All() {
			if spec.Address(a).Tenant() == op.Backup.Awaited[0].Tenant() {
				t.Awaited = t.Awaited.Without(a)
			}
		}
		for _, a := range op.Backup.Awaited {
			if !t.Exists(a) {
				t.Awaited = t.Awaited.With(string(a), t.Index)
			}
		}
	}
}

// FailedScans returns the last scan of each store, if that hasn't succeeded, in the order of the stores' names.
func (st State) FailedScans() (failed []*Operation) {
	last := map[string]*Operation{}
	for _, op := range st.Operations.All() {
		if op.Action != TendBackups || op.Kind != ScanBackups {
			continue
		}
		if other := last[op.Backup.Store.String()]; other == nil || CompareIDs(other.ID, op.ID) < 0 {
			last[op.Backup.Store.String()] = op
		}
	}
	for _, store := range slices.Sorted(maps.Keys(last)) {
		if last[store].Phase != Done {
			failed = append(failed, last[store])
		}
	}
	return failed
}

// awaitedScans returns the operations that must stay in the record, because they tell which places may have the backups
// of what it awaits.
func (st State) awaitedScans() []*Operation {
	if st.Awaited.Len() == 0 {
		return nil
	}
	return st.FailedScans()
}
