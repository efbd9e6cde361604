package state

import (
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// Holders returns a function that says who has a file again that is in the trash, "" when nobody does: a takeover may
// have brought it back.
func (st State) Holders() func(*Trash) spec.Address {
	by := map[string]spec.Address{}
	note := func(a, host spec.Address, pool Pool, disks []Disk) {
		key := PoolKey(host, pool) + keySep
		for _, d := range disks {
			by[key+d.Path] = a
		}
	}
	for _, in := range st.Instances.All() {
		note(in.Address, in.Host, in.Pool, in.Files())
	}
	for _, s := range st.Shelved.All() {
		note(s.Instance.Address, s.Host, s.Pool, s.without(nil))
	}
	for _, s := range st.Snapshots.All() {
		note(s.Address, s.Host, s.Pool, []Disk{s.Disk})
	}
	for _, v := range st.Volumes.All() {
		by[v.UUID] = v.Address
	}
	for _, op := range st.Running() { // its guest may run on that already
		if op.Kind == Rebuilt && op.Build != nil {
			note(op.Instance, op.Build.Host, op.Build.Pool, op.Build.OwnDisks())
		}
	}
	return func(trash *Trash) spec.Address {
		key := PoolKey(trash.Host, trash.Pool) + keySep
		for _, d := range trash.Disks {
			if a := by[key+d.Path]; a != "" {
				return a
			}
		}
		return by[trash.UUID]
	}
}

// has reports whether any of these disks, in a pool of a host, is in the trash.
func (trash *Trash) has(host spec.Address, pool Pool, disks []Disk) bool {
	return PoolKey(host, pool) == PoolKey(trash.Host, trash.Pool) && slices.ContainsFunc(disks, func(d Disk) bool {
		return slices.ContainsFunc(trash.Disks, func(t Disk) bool { return t.Path == d.Path })
	})
}

// untrash takes out of the trash what a takeover has found in use, or labelled as such.
func (t *transition) untrash(host spec.Address, pool Pool, disks []Disk) {
	if t.Level < LevelLifecycle {
		return
	}
	for id, trash := range t.Trash.All() {
		if trash.has(host, pool, disks) {
			t.Trash = t.Trash.Without(id)
		}
	}
}

// succeed marks the trash whose place a new instance or volume takes, now that somebody approved that: should it fail,
// the next try needs no second word.
func (t *transition) succeed(ops []Operation) {
	if t.Trash.Len() == 0 || t.Level < LevelLifecycle {
		return
	}
	anew := map[spec.Address]bool{}
	for i := range ops {
		if op := &ops[i]; (op.Action == Create || op.Action == CreateVolume) && !op.Kind.Returns() {
			anew[op.Subject()] = true
		}
	}
	t.eachTrash(func(trash *Trash) {
		trash.Succeeded = trash.Succeeded || trash.ID == trash.UUID && anew[trash.Instance]
	})
}

// doubtTrash marks all trash of a record from an archive: it may have come back since, until somebody has looked into
// its pool.
func (t *transition) doubtTrash() {
	if t.Level >= LevelLifecycle {
		t.eachTrash(func(trash *Trash) { trash.Doubted = true })
	}
}

// trustTrash ends the doubt about what is in the pools that were read, by PoolKey.
func (t *transition) trustTrash(pools []string) {
	t.eachTrash(func(trash *Trash) {
		if slices.Contains(pools, PoolKey(trash.Host, trash.Pool)) {
			trash.Doubted = false
		}
	})
}

func (t *transition) eachTrash(edit func(*Trash)) {
	for id, old := range t.Trash.All() {
		next := *old
		if edit(&next); next.Doubted != old.Doubted || next.Succeeded != old.Succeeded {
			t.Trash = t.Trash.With(id, &next)
		}
	}
}
