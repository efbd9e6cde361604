package state

import "github.com/novaplan/novaplan/spec"

// shiftable refuses moves inside lists that can't be made as they were planned: an operation that began since knows its
// machine by the old address, and an address that is still taken would leave every element behind it where it was.
func (t *transition) shiftable(s *spec.Spec) *Refusal {
	leaves := map[spec.Address]bool{}
	var steps []spec.Moved
	for _, m := range s.Moved {
		if m.Shift == spec.ShiftNow {
			steps = append(steps, m)
		}
	}
	for _, r := range s.Removed {
		if r.Parked != "" && !t.has(r.Parked) { // else it was parked there before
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
		if !leaves[m.To] && t.has(m.From) && t.has(m.To) {
			return refuse(Stale, "%s can't become %s, which is still there", m.From, m.To)
		}
	}
	return nil
}

// has reports whether the record has something of an address: an instance, its images, or a volume.
func (t *transition) has(a spec.Address) bool {
	if a.Kind() == "volume" {
		_, there := t.Volumes.Get(string(a))
		return there
	}
	return t.known(a)
}
