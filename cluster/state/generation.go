package state

import "github.com/novaplan/novaplan/spec"

// raiseGeneration raises the recorded generation before a domain is stamped with it, so that a crash in between leaves
// the record ahead of the host, never behind.
func (t *transition) raiseGeneration(address spec.Address) {
	if old, ok := t.Instances.Get(string(address)); ok {
		in := *old
		in.Generation++
		t.setInstance(&in)
	}
}

// retireFailedReturn retires the generations of a failed unshelve or undelete, which has used one for each host.
func (t *transition) retireFailedReturn(op *Operation) {
	if op.Kind.Returns() {
		t.retireGenerations(op.Instance, op.Build.UUID, op.Build.Generation+uint64(len(op.Tried)))
	}
}

// retireAbandonedMigrations retires the generation that an instance, which has just been shelved or terminated, may
// have got at a destination that a migration gave up.
func (t *transition) retireAbandonedMigrations(in *Instance) {
	for _, op := range t.EndedMigrations(in.Address) {
		if !op.Started.IsZero() && (!op.Moved() || len(op.Tried) > 0) {
			t.retireGenerations(in.Address, in.UUID, in.Generation+1)
			return
		}
	}
}

// retireGenerations raises the generation of a shelved or terminated instance above last. A late call may still define
// a domain with that one, which must look older than the stored disks, and than the guest once it is back.
func (t *transition) retireGenerations(address spec.Address, uuid string, last uint64) {
	if t.Level < levelTeams {
		return
	}
	if s, ok := t.Shelved.Get(string(address)); ok && s.Instance.UUID == uuid {
		next := *s
		next.Instance.Generation = max(s.Instance.Generation, last+1)
		t.setShelved(&next)
	}
	if trash, ok := t.Trash.Get(uuid); ok && trash.Was != nil {
		next, was := *trash, *trash.Was
		next.Was, was.Generation = &was, max(was.Generation, last+1)
		t.Trash = t.Trash.With(uuid, &next)
	}
}
