package state

import "github.com/novaplan/novaplan/spec"

// checkShifts refuses shifts within lists that can no longer be applied as planned. Either an operation has started
// that refers to an old address, or a target is still occupied, which would block every element behind it.
func (t *transition) checkShifts(s *spec.Spec) *Refusal {
	leaves := map[spec.Address]bool{}
	var steps []spec.Moved
	for _, m := range s.Moved {
		if m.Shift == spec.ShiftNow {
			steps = append(steps, m)
		}
	}
	for _, r := range s.Removed {
		if r.Parked != "" && !t.isAddressTaken(r.Parked) { // else it was parked there before
			steps = append(steps, spec.Moved{From: r.From, To: r.Parked})
		}
	}
	for _, m := range steps {
		leaves[m.From] = true
	}
	if len(steps) == 0 {
		return nil
	}
	for _, op := range t.Operations.All() {
		if op.Phase == Pending || op.Phase.Final() {
			continue
		}
		if leaves[op.Instance] {
			return refuse(Stale, "operation %s began: %s can't have another address until it has ended",
				op.ID, op.Instance)
		}
		if op.Volume != nil && leaves[op.Volume.Address] {
			return refuse(Stale, "operation %s began: %s can't have another address until it has ended",
				op.ID, op.Volume.Address)
		}
	}
	for _, m := range steps {
		if !leaves[m.To] && t.isAddressTaken(m.From) && t.isAddressTaken(m.To) {
			return refuse(Stale, "%s can't become %s, which is still there", m.From, m.To)
		}
	}
	return nil
}

// isAddressTaken reports whether the record has an instance, shelved or not, a volume or a snapshot at an address.
func (t *transition) isAddressTaken(a spec.Address) bool {
	if a.Kind() == "volume" {
		_, there := t.Volumes.Get(string(a))
		return there
	}
	if a.Kind() == "snapshot" && t.Level >= levelIdentity {
		_, there := t.Snapshots.Get(string(a))
		return there
	}
	return t.hasInstance(a)
}
