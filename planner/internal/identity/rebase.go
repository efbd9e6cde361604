package identity

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/refs"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// RenameBase returns the base revision with the addresses that the proposal next uses.
func RenameBase(base, next *state.Desired) *state.Desired {
	if len(next.Spec.Moved) == 0 && len(next.Spec.Removed) == 0 {
		return base
	}
	called := renameSpec(base.Spec, AddressMapper(next.Spec), next.Index)
	if called == base.Spec {
		return base
	}
	return state.NewDesired(called)
}

// AddressMapper returns a function that applies all moves of a spec to an address.
func AddressMapper(s *spec.Spec) func(spec.Address) spec.Address {
	names := refs.IndexMoves(s.Moved)
	to := map[spec.Address]spec.Address{}
	for _, m := range s.Moved {
		if m.Shift == spec.ShiftNow {
			to[m.From] = m.To
		}
	}
	for _, r := range s.Removed {
		if r.Parked != "" {
			to[r.From] = r.Parked
		}
	}
	return func(a spec.Address) spec.Address {
		a = names.Follow(a)
		if now, moves := to[a]; moves {
			return now
		}
		return a
	}
}

// renameSpec returns s with its instances, volumes and snapshots, and their references, at their new addresses, so that
// two revisions can be compared. A name that was derived from the address is derived again if next does so. If
// nothing moves, it returns s itself.
func renameSpec(s *spec.Spec, now func(spec.Address) spec.Address, next *spec.Index) *spec.Spec {
	moves := false
	for b := range s.Heads() {
		moves = moves || now(b.Address) != b.Address
	}
	if !moves {
		return s
	}
	c := *s
	c.Instances, c.Volumes, c.Snapshots = slices.Clone(s.Instances), slices.Clone(s.Volumes), slices.Clone(s.Snapshots)
	for i := range c.Instances {
		in := &c.Instances[i]
		was := in.Address
		in.Address = now(was)
		if to := next.Instances[in.Address]; in.Name == refs.DefaultName(was) &&
			(to == nil || to.Name == refs.DefaultName(in.Address)) {
			in.Name = refs.DefaultName(in.Address)
		}
		in.SecurityGroups, in.NICs, in.Attach = slices.Clone(in.SecurityGroups), slices.Clone(in.NICs),
			slices.Clone(in.Attach)
		in.CDROMs = slices.Clone(in.CDROMs)
		in.Backup = in.Backup.Clone()
		for _, a := range in.References() {
			*a = now(*a)
		}
	}
	for i := range c.Volumes {
		v := &c.Volumes[i]
		was := v.Address
		v.Address, v.Pool, v.Image = now(was), now(v.Pool), now(v.Image)
		v.Snapshot, v.SourceVolume = now(v.Snapshot), now(v.SourceVolume)
		v.Backup = v.Backup.Clone()
		for _, to := range v.Backup.References() {
			*to = now(*to)
		}
		if to := next.Volumes[v.Address]; v.Name == refs.DefaultName(was) &&
			(to == nil || to.Name == refs.DefaultName(v.Address)) {
			v.Name = refs.DefaultName(v.Address)
		}
	}
	for i := range c.Snapshots {
		s := &c.Snapshots[i]
		if s.Name == refs.DefaultName(s.Address) {
			s.Name = refs.DefaultName(now(s.Address))
		}
		s.Address, s.Instance, s.Volume = now(s.Address), now(s.Instance), now(s.Volume)
	}
	return &c
}

// AmbiguousRebuilds explains, for each instance that is to be rebuilt from unapplied files, why it is unclear which one
// is meant: the files rename it, or give its address to another. Unambiguous instances are left out.
func AmbiguousRebuilds(st state.State, base, proposed *spec.Spec, asks []plan.Ask) map[spec.Address]string {
	proposed = MarkMoves(st, base, WithImpliedMoves(st, base, proposed))
	moves := AddressMapper(proposed)
	reasons, wanted := map[spec.Address]string{}, refs.Declared(proposed)
	for i := range base.Instances {
		if a := base.Instances[i].Address; moves(a) != a {
			reasons[a] = fmt.Sprintf("the files call it %s", moves(a))
			reasons[moves(a)] = fmt.Sprintf("it is still %s, until the files are applied", a)
		}
	}
	m := proposedEdit(st, base, proposed).instances
	for i := range m.old {
		old := &m.old[i]
		if j, exists := m.freshAt[old.address]; exists && m.freshOf[i] != j && old.name != m.fresh[j].name {
			reasons[old.address] = fmt.Sprintf("it is %s, and the files make it %s", old.name, m.fresh[j].name)
		} else if j := m.freshOf[i]; j != none && m.fresh[j].address != old.address {
			reasons[old.address] = fmt.Sprintf("the files make it %s", m.fresh[j].address)
		}
	}
	for i := range base.Instances {
		if a := base.Instances[i].Address; reasons[a] == "" && a != a.Block() && !wanted[a] {
			reasons[a] = "the files don't have it any more"
		}
	}
	asked := map[spec.Address]string{}
	for a, reason := range reasons {
		if slices.ContainsFunc(asks, func(ask plan.Ask) bool {
			return ask.Instance == a || ask.Instance == a.Block()
		}) {
			asked[a] = reason
		}
	}
	return asked
}
