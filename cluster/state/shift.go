package state

import (
	"cmp"
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// hasShifts reports whether a spec carries decisions about elements that shift within a list, which need levelContent.
func hasShifts(s *spec.Spec) bool {
	return slices.ContainsFunc(s.Moved, func(m spec.Moved) bool { return m.Shift != "" }) ||
		slices.ContainsFunc(s.Removed, func(r spec.Removed) bool { return r.Parked != "" })
}

// applyShifts renames list elements simultaneously, because one element's new address may be another's old one.
func (t *transition) applyShifts(sp *spec.Spec) {
	instances, volumes := map[spec.Address]spec.Address{}, map[spec.Address]spec.Address{}
	snapshots := map[spec.Address]spec.Address{}
	note := func(from, to spec.Address) {
		switch {
		case from == to: // it was parked there before
		case from.Kind() == "volume":
			volumes[from] = to
		case from.Kind() == "snapshot" && t.Level >= levelIdentity:
			snapshots[from] = to
		default:
			instances[from] = to
		}
	}
	for _, m := range sp.Moved {
		if m.Shift == spec.ShiftNow {
			note(m.From, m.To)
		}
	}
	for _, r := range sp.Removed {
		if r.Parked != "" {
			note(r.From, r.Parked)
		}
	}
	t.renameElements(t.dropBlockedRenames(instances, t.hasInstance))
	t.renameVolumes(t.dropBlockedRenames(volumes, func(a spec.Address) bool {
		_, exists := t.Volumes.Get(string(a))
		return exists
	}))
	t.renameSnapshots(t.dropBlockedRenames(snapshots, t.isAddressTaken))
}

// renameSnapshots renames snapshots, and the references to them in instances and operations.
func (t *transition) renameSnapshots(names map[spec.Address]spec.Address) {
	if len(names) == 0 {
		return
	}
	now := func(a spec.Address) spec.Address { return cmp.Or(names[a], a) }
	t.Snapshots = rebuildMap(t.Snapshots, func(s *DiskSnapshot) string {
		s.Address = now(s.Address)
		return string(s.Address)
	})
	t.Shelved = rebuildMap(t.Shelved, func(s *Shelved) string {
		s.Instance.Image = now(s.Instance.Image)
		return string(s.Instance.Address)
	})
	t.rewriteTables(func(in *Instance) { in.renameReferences(now) }, func(op *Operation) {
		if op.Snapshot != nil {
			op.Snapshot = new(*op.Snapshot)
			op.Snapshot.Address = now(op.Snapshot.Address)
		}
	}, nil)
}

// renameElements renames instances, including shelved ones, and updates their snapshots.
func (t *transition) renameElements(names map[spec.Address]spec.Address) {
	if len(names) == 0 {
		return
	}
	t.renameInstances(names)
	rename := func(a *spec.Address) {
		if now, ok := names[*a]; ok {
			*a = now
		}
	}
	t.Shelved = rebuildMap(t.Shelved, func(s *Shelved) string {
		rename(&s.Instance.Address)
		return string(s.Instance.Address)
	})
	t.Snapshots = rebuildMap(t.Snapshots, func(s *DiskSnapshot) string {
		rename(&s.Instance)
		return string(s.Address)
	})
	t.followInstances()
	t.State = t.Reindex()
}

// dropBlockedRenames removes from names the renames whose target stays occupied, and those that they block in turn.
func (t *transition) dropBlockedRenames(
	names map[spec.Address]spec.Address, exists func(spec.Address) bool,
) map[spec.Address]spec.Address {
	from := map[spec.Address]spec.Address{} // old address by new one, to detect duplicate targets
	var out []spec.Address
	for old, now := range names {
		if other, twice := from[now]; twice {
			out = append(out, old, other)
		}
		from[now] = old
		if _, leaves := names[now]; !leaves && exists(now) || !exists(old) {
			out = append(out, old)
		}
	}
	for len(out) > 0 {
		old := out[len(out)-1]
		out = out[:len(out)-1]
		if _, was := names[old]; !was {
			continue
		}
		delete(names, old)
		if follower, ok := from[old]; ok && exists(old) { // old stays occupied, which blocks its follower
			out = append(out, follower)
		}
	}
	return names
}
