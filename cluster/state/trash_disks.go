package state

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// trashReplacedDisks moves to the trash the instance's disks that built no longer has, except the config drive, which
// is already deleted.
func (t *transition) trashReplacedDisks(op *Operation, built *Instance) {
	in, ok := t.Instances.Get(string(op.Instance))
	if !ok || built == nil {
		return
	}
	if op.Recovery.LeavesPool() || op.Recovery != nil && in.Rescued() {
		t.trashLostDisks(op, in, built)
		return
	}
	var old []Disk
	for _, d := range in.Disks {
		if d.Role != "config" && !slices.ContainsFunc(built.Disks, func(now Disk) bool { return now.Path == d.Path }) {
			old = append(old, d)
		}
	}
	if op.Kind == Restore || len(op.Swaps) > 0 {
		t.trashRestoredOver(op, in, old)
		return
	}
	t.trashDisks(op, in, old)
}

// trashDisks moves disks to the trash while their instance continues to exist.
func (t *transition) trashDisks(op *Operation, in *Instance, disks []Disk) {
	if len(disks) == 0 {
		return
	}
	id := in.UUID + "-" + op.ID
	t.Trash = t.Trash.With(id, &Trash{
		ID: id, Instance: in.Address, UUID: in.UUID, Host: in.Host, Pool: in.Pool, Disks: disks,
		Operation: op.ID, At: t.Time, Expires: t.Time.Add(in.TrashRetention),
	})
}

// trashPartialExchange moves to the trash the new disks that an unfinished rebuild, restore, rescue or revert made on a
// fenced host. The instance does not use them, and they cannot be deleted now.
func (t *transition) trashPartialExchange(op *Operation) {
	in, ok := t.Instances.Get(string(op.Instance))
	copied := t.Level >= levelIdentity && op.Kind == Rebuilt && op.hasStep(StepCopied)
	if !ok || op.Build == nil || !op.hasStep("disks") && !copied {
		return
	}
	if t.HostMode(in.Host) != spec.ModeFenced {
		return
	}
	isNew := func(d Disk) bool {
		return !slices.ContainsFunc(in.Disks, func(has Disk) bool { return has.Path == d.Path })
	}
	if t.Level < levelIdentity {
		t.trashDisks(op, in,
			slices.DeleteFunc(slices.Clone(op.Build.Disks), func(d Disk) bool { return d.IsVolume() || !isNew(d) }))
		return
	}
	built := *op.Recovery.Relocate(in)
	built.Disks = op.Build.Disks
	made := slices.DeleteFunc(slices.Clone(built.Disks), func(d Disk) bool { return !isNew(d) })
	t.trashByPool(op, &built, t.retentionOf(&built, made...), func(d Disk) bool {
		return isNew(d) && !t.HasInTrash(in.Host, built.PoolOf(d), d.Path)
	})
}

// trashStrandedDisks moves to the trash the disks that an operation reports having left on a dead host: the target for
// a migration, otherwise the instance's host.
func (t *transition) trashStrandedDisks(op *Operation, disks []Disk) {
	disks = t.holdOnlyCopies(op, disks)
	in, ok := t.Instances.Get(string(op.Instance))
	moves := op.Action == MoveDisks && t.Level >= levelTeams
	if v := op.Volume; !ok && v != nil && (op.Kind == OfDisks || op.Backup != nil || moves) {
		lone := &Instance{Address: v.Address, Host: op.reservationHost(), Pool: v.Pool, TrashRetention: v.TrashRetention}
		if moves {
			lone.Pool = op.Pool
		}
		t.trashDisks(op, lone, disks)
	}
	if s, shelved := t.Shelved.Get(string(op.Instance)); shelved && op.Action == CopyShelvedImages {
		in, ok = &s.Instance, true
	}
	if !ok || len(disks) == 0 {
		return
	}
	there := *op.Recovery.Relocate(in).Rehomed(op.Kind, op.Pool)
	switch op.Action {
	case Migrate, CopyShelvedImages:
		there.Host = op.To
	case Shelve: // its images have a pool of their own
		there.Pool = op.Pool
	}
	if !there.Pool.Traits().Files || op.Action.ExchangesDisks() && t.Level >= levelTeams { // They lie in several pools.
		there.Disks = disks
		t.trashByPool(op, &there, in.TrashRetention, func(Disk) bool { return true })
		return
	}
	t.trashDisks(op, &there, disks)
}

// trashLeftDisks moves to the trash the disks that an instance leaves behind on a host, as when it is shelved or its
// host is dead. The UUID may still be in use, so the entry gets an id of its own.
func (t *transition) trashLeftDisks(op *Operation, in *Instance) {
	id, disks := fmt.Sprintf("%s@%s-%d", in.UUID, op.ID, len(op.Tried)), in.OwnDisks()
	if in.Kept != nil {
		disks = append(disks, in.Kept.Disks...)
	}
	// A host that never returns must not keep the disks of a shared pool from being deleted.
	if i := slices.IndexFunc(disks, in.IsLooseDrive); i >= 0 && in.Pool.Shared {
		t.Trash = t.Trash.With(id+".config", &Trash{
			ID: id + ".config", Instance: in.Address, UUID: in.UUID, Host: in.Host, Pool: in.PoolOf(disks[i]),
			Disks: []Disk{disks[i]}, Operation: op.ID, At: t.Time, Expires: t.Time,
		})
		if disks = slices.Concat(disks[:i], disks[i+1:]); len(disks) == 0 {
			return
		}
	}
	t.Trash = t.Trash.With(id, &Trash{
		ID: id, Instance: in.Address, UUID: in.UUID, Host: in.Host, Pool: in.Pool, Disks: disks,
		Operation: op.ID, At: t.Time, Expires: t.Time.Add(in.TrashRetention),
	})
}
