package state

import (
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// shifts reports whether a spec says what became of moves inside a list, which only LevelContent knows.
func shifts(s *spec.Spec) bool {
	return slices.ContainsFunc(s.Moved, func(m spec.Moved) bool { return m.Shift != "" }) ||
		slices.ContainsFunc(s.Removed, func(r spec.Removed) bool { return r.Parked != "" })
}

// shift gives elements of lists their new addresses, all at once: the address that one gets may still be another's,
// which gets one too.
func (t *transition) shift(sp *spec.Spec) {
	instances, volumes := map[spec.Address]spec.Address{}, map[spec.Address]spec.Address{}
	note := func(from, to spec.Address) {
		switch {
		case from == to: // it was parked there before
		case from.Kind() == "volume":
			volumes[from] = to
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
	t.renameElements(t.free(instances, t.known))
	t.renameVolumes(t.free(volumes, func(a spec.Address) bool { _, there := t.Volumes.Get(string(a)); return there }))
}

// renameElements renames instances, shelved ones too, and says so to their snapshots.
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
	t.Shelved = rekeyed(t.Shelved, func(s *Shelved) string {
		rename(&s.Instance.Address)
		return string(s.Instance.Address)
	})
	t.Snapshots = rekeyed(t.Snapshots, func(s *DiskSnapshot) string { rename(&s.Instance); return string(s.Address) })
	t.State = t.Reindex()
}

// free leaves out the names whose new address belongs to something that keeps it, and with them whatever would then
// meet it.
func (t *transition) free(
	names map[spec.Address]spec.Address, there func(spec.Address) bool,
) map[spec.Address]spec.Address {
	from := map[spec.Address]spec.Address{} // by new address: two can't have one
	var out []spec.Address
	for old, now := range names {
		if other, twice := from[now]; twice {
			out = append(out, old, other)
		}
		from[now] = old
		if _, leaves := names[now]; !leaves && there(now) || !there(old) {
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
		if follower, ok := from[old]; ok && there(old) { // it stays, so nothing can take its place
			out = append(out, follower)
		}
	}
	return names
}
