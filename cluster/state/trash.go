package state

import (
	"slices"
	"strings"

	"github.com/novaplan/novaplan/spec"
)

// FileHolders returns the instance, snapshot or volume that uses each file, by HostedDisk.Key.
func (st State) FileHolders() map[string]spec.Address {
	by := map[string]spec.Address{}
	note := func(a, host spec.Address, pool Pool, disks []Disk) {
		key := PoolKey(host, pool) + keySep
		for _, d := range disks {
			by[key+d.Path] = a
			if d.Pool.Path != "" {
				by[PoolKey(host, d.Pool)+keySep+d.Path] = a
			}
		}
	}
	for _, in := range st.Instances.All() {
		note(in.Address, in.Host, in.Pool, in.Files())
		for _, l := range in.LayersOn(in.Disks) {
			by[in.LayerFile(l).Key()] = in.Address
		}
		if source := in.KeptSource(); source != nil {
			note(in.Address, source.Host, in.Pool, source.Disks)
		}
	}
	for _, s := range st.Shelved.All() {
		for _, set := range s.Sets() {
			note(s.Instance.Address, set.Host, s.Pool, set.Disks())
		}
	}
	for _, s := range st.Snapshots.All() {
		for _, p := range s.AllParts() {
			note(s.Address, s.Host, p.Pool, []Disk{p.Disk})
		}
	}
	for op := range st.Open() {
		s := op.SourceSnapshot()
		if op.Move != nil && op.Phase != Pending {
			s = op.Move.Snapshot
		}
		if s != nil {
			for _, p := range s.AllParts() {
				note(op.Subject(), s.Host, p.Pool, []Disk{p.Disk})
			}
		}
	}
	for _, r := range st.Replicas.All() {
		for _, f := range r.Copy.Files() {
			note(r.Instance, f.Host, f.Pool, []Disk{{Path: f.Path}})
		}
	}
	for _, v := range st.Volumes.All() {
		note(v.Address, v.Host, v.Pool, []Disk{{Path: v.Path}})
	}
	for _, op := range st.Running() { // a reverting guest may already run on the old root disk
		if op.Kind == Rebuilt && op.Build != nil {
			note(op.Instance, op.Build.Host, op.Build.Pool, op.Build.OwnDisks())
		}
	}
	return by
}

// Holders returns a function that finds the instance, snapshot or volume which uses a file of a trash entry, or "" if
// none does. A takeover may have put such a file back into use.
func (st State) Holders() func(*Trash) spec.Address {
	by := st.FileHolders()
	for _, v := range st.Volumes.All() {
		by[v.UUID] = v.Address
	}
	return func(trash *Trash) spec.Address {
		for _, d := range trash.Files() {
			if a := by[PoolKey(trash.Host, trash.PoolOf(d))+keySep+d.Path]; a != "" {
				return a
			}
		}
		return by[trash.UUID]
	}
}

// Files returns the disks of the entry that are deleted with it.
func (trash *Trash) Files() []Disk {
	return slices.DeleteFunc(slices.Clone(trash.Disks), func(d Disk) bool { return d.Borrowed })
}

// PoolOf returns the pool that holds one of the entry's disks.
func (trash *Trash) PoolOf(d Disk) Pool {
	if d.Pool.Path != "" {
		return d.Pool
	}
	return trash.Pool
}

// containsAny reports whether the entry contains any of the given disks in a host's pool.
func (trash *Trash) containsAny(host spec.Address, pool Pool, disks []Disk) bool {
	return PoolKey(host, pool) == PoolKey(trash.Host, trash.Pool) && slices.ContainsFunc(disks, func(d Disk) bool {
		return slices.ContainsFunc(trash.Disks, func(t Disk) bool { return t.Path == d.Path && !t.Borrowed })
	})
}

// removeFromTrash drops the trash entries with disks that a takeover found in use, or labelled as in use.
func (t *transition) removeFromTrash(host spec.Address, pool Pool, disks []Disk) {
	for id, trash := range t.Trash.All() {
		if trash.containsAny(host, pool, disks) {
			t.Trash = t.Trash.Without(id)
		}
	}
}

// reclaimDisks drops the entries with an instance's disks and volumes. An undo moves the files that it can't delete to
// the trash, and a late migration may still arrive on them.
func (t *transition) reclaimDisks(address spec.Address) {
	in, ok := t.Instances.Get(string(address))
	if !ok || t.Level < levelRealSize {
		return
	}
	for id, trash := range t.Trash.Prefix(in.UUID + "-") {
		isTrashed := func(d Disk) bool { return trash.containsAny(in.Host, in.PoolOf(d), []Disk{d}) }
		if slices.ContainsFunc(in.Disks, isTrashed) {
			t.Trash = t.Trash.Without(id)
		}
	}
}

// markTrashSucceeded marks the trash entries at whose addresses ops create new instances or volumes. If such a create
// fails, its retry needs no second approval.
func (t *transition) markTrashSucceeded(ops []Operation) {
	if t.Trash.Len() == 0 {
		return
	}
	created := map[spec.Address]bool{}
	for i := range ops {
		if op := &ops[i]; (op.Action == Create || op.Action == CreateVolume) && !op.Kind.Returns() {
			created[op.Subject()] = true
		}
	}
	t.editTrashFlags(func(trash *Trash) {
		trash.Succeeded = trash.Succeeded || trash.ID == trash.UUID && created[trash.Instance]
	})
}

// doubtTrash marks all trash of a restored record as possibly in use again, until its pool has been read.
func (t *transition) doubtTrash() {
	t.editTrashFlags(func(trash *Trash) { trash.Doubted = true })
}

// trustTrash clears Doubted on the entries in the given pools, which are named by PoolKey.
func (t *transition) trustTrash(pools []string) {
	t.editTrashFlags(func(trash *Trash) {
		if slices.Contains(pools, PoolKey(trash.Host, trash.Pool)) {
			trash.Doubted = false
		}
	})
}

func (t *transition) editTrashFlags(edit func(*Trash)) {
	for id, old := range t.Trash.All() {
		next := *old
		if edit(&next); next.Doubted != old.Doubted || next.Succeeded != old.Succeeded {
			t.Trash = t.Trash.With(id, &next)
		}
	}
}

// purgesSuspended reports whether a clock jumped within the last day, which makes expiry times unreliable.
func (st State) purgesSuspended() bool {
	return !st.ClockJump.IsZero() && st.Time.Before(st.ClockJump.Add(purgeDelayAfterJump))
}

// purge drops trash entries whose files were deleted. An empty list only tests whether expired entries may be deleted
// now. Deletions that a user confirmed do not depend on the clock.
func (t *transition) purge(c *Purge) *Refusal {
	confirmed := len(c.Trash) > 0 && !slices.ContainsFunc(c.Trash, func(id string) bool {
		trash, ok := t.Trash.Get(id)
		return ok && trash.Purged == nil
	})
	if t.purgesSuspended() && !(confirmed && t.Level >= levelContent) {
		return refuse(NotReady, "a clock jumped at %s: nothing is deleted for %s",
			t.ClockJump.Format("2006-01-02 15:04:05"), purgeDelayAfterJump)
	}
	for _, id := range c.Trash {
		trash, ok := t.Trash.Get(id)
		if ok && !trash.Over(t.Time) {
			return refuse(NotReady, "the disks of %s are kept until %s",
				trash.Instance, trash.Expires.Format("2006-01-02 15:04:05"))
		}
	}
	for _, id := range c.Trash {
		if trash, ok := t.Trash.Get(id); ok {
			t.Trash = t.Trash.Without(id)
			e := trash.deletionEvent()
			if len(c.Spared) > 0 && t.Level >= levelIdentity {
				e.Message += ", except for files that were changed or replaced in the trash: " + strings.Join(c.Spared, ", ")
				e.Routine = ""
			}
			if c.Abandoned && t.Level >= levelRealSize {
				e.Message = "disks of " + trash.UUID + " forgotten; their files stay on " + string(trash.Host)
				if trash.IsReplica() {
					e.Message = trash.eventSubject() + " forgotten; they stay there"
				}
				e.Routine = ""
			}
			t.addEvent(e)
		}
	}
	return nil
}
