package identity

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/refs"
	"github.com/novaplan/novaplan/spec"
)

// edit is a base spec and its successor, with their instances and volumes matched.
type edit struct {
	base, next   *spec.Spec
	exists       func(spec.Address) bool // whether the record has the address
	isExempt     func(spec.Address) bool // whether it is being created or is on hold
	confirmed    map[spec.Address]bool   // the destinations of the moves that this edit applies
	wanted       map[spec.Address]bool   // the addresses that base declares
	modules      moduleMoves
	takenModules refs.Selection // the targets of modules

	instances, volumes, snapshots *match
}

// matches returns the match of each kind.
func (ed *edit) matches() []*match { return []*match{ed.instances, ed.volumes, ed.snapshots} }

func newEdit(base, next *spec.Spec, exists, isExempt func(spec.Address) bool) *edit {
	ed := &edit{
		base: base, next: next, exists: exists, isExempt: isExempt, confirmed: map[spec.Address]bool{},
		wanted: map[spec.Address]bool{}, modules: moduleMoves{},
	}
	if len(next.Removed) > 0 {
		ed.wanted = refs.Declared(
			&spec.Spec{Instances: base.Instances, Volumes: base.Volumes, Snapshots: base.Snapshots})
	}
	for _, m := range next.Moved {
		if m.Shift == spec.ShiftNow { // base has the element under its new address already.
			ed.confirmed[m.To], ed.wanted[m.From] = true, true
			if m.From.Kind() == "instance" {
				ed.modules.noteInstance(m.From, m.To)
			}
		}
	}
	for _, r := range next.Removed {
		if r.Parked != "" {
			ed.wanted[r.From] = true
		}
	}
	mode := ifEdited
	ed.takenModules = ed.modules.targets()
	if len(ed.takenModules) > 0 {
		mode = always // An unedited instance may have to follow its module.
	}
	ed.instances = ed.match(collectElements(ed, base.Instances, next.Instances, sameInstance, mode))
	if len(ed.instances.old) > 0 { // An unedited volume may have to follow its instance.
		mode = always
	}
	old, fresh := collectElements(ed, base.Volumes, next.Volumes, sameVolume, mode)
	ed.setOwners(old, fresh)
	ed.volumes = ed.match(old, fresh)
	ed.snapshots = ed.matchSnapshots()
	return ed
}

// matchSnapshots pairs snapshots by the instance that they were taken of.
func (ed *edit) matchSnapshots() *match {
	var old, fresh []element
	had := map[spec.Address]bool{}
	for _, s := range ed.base.Snapshots {
		had[s.Address] = ed.exists(s.Address)
		if had[s.Address] {
			old = append(old, element{address: s.Address, name: s.Name, source: s.Source, owner: string(s.Of())})
		}
	}
	for _, s := range ed.next.Snapshots {
		if had[s.Address] || !ed.exists(s.Address) {
			fresh = append(fresh,
				element{address: s.Address, name: s.Name, source: s.Source, owner: ed.ownerBefore(s.Of())})
		}
	}
	return ed.match(old, fresh)
}

// ownerBefore returns the owner of a volume or snapshot that an instance of the new spec has.
func (ed *edit) ownerBefore(a spec.Address) string {
	owners := ed.instances
	if a.Kind() == "volume" {
		owners = ed.volumes
	}
	if was := owners.oldAddress(a); was != "" || a == "" {
		return string(was)
	}
	return newOwnerPrefix + string(a)
}

// collection selects when the elements of one kind are collected for matching.
type collection int

const (
	ifEdited collection = iota // only if an edit could have changed an identity
	always
)

// collectElements returns the existing and the wanted elements of one kind. In mode ifEdited it returns none, at almost
// no cost, if no identity can have changed.
func collectElements[T any, B spec.Block[T]](
	ed *edit, base, next []T, same func(a, b *T) bool, mode collection,
) (old, fresh []element) {
	if mode == ifEdited && len(ed.next.Removed) == 0 && onlyAdds[T, B](base, next, same) {
		return nil, nil
	}
	was := make(map[spec.Address]*T, len(base))
	for i := range base {
		if a := B(&base[i]).Head().Address; ed.exists(a) {
			was[a] = &base[i]
		}
	}
	edited, stay := mode == always, 0
	for i := range next {
		a := B(&next[i]).Head().Address
		if old := was[a]; old != nil {
			stay++
			edited = edited || !same(old, &next[i]) || ed.isRemoved(a)
		}
	}
	if !edited && (stay == len(was) || stay == len(next)) { // Nothing is gone, or nothing is new.
		return nil, nil
	}
	old, fresh = make([]element, 0, len(was)), make([]element, 0, len(next))
	uncreated := map[spec.Address]*T{}
	for i := range base {
		switch a := B(&base[i]).Head().Address; {
		case was[a] != nil:
			old = append(old, elementOf(&base[i]))
		case a.Block() != a && mode == ifEdited:
			uncreated[a] = &base[i]
		}
	}
	for i := range next {
		a := B(&next[i]).Head().Address
		// An unedited list element that is yet to be created must not be taken for a neighbour that moved.
		if waiting := uncreated[a]; waiting != nil && same(waiting, &next[i]) {
			continue
		}
		if was[a] != nil || !ed.exists(a) {
			fresh = append(fresh, elementOf(&next[i]))
		}
	}
	return old, fresh
}

// onlyAdds reports whether next has every block of base, unedited and in the same order.
func onlyAdds[T any, B spec.Block[T]](base, next []T, same func(a, b *T) bool) bool {
	i := 0
	for j := range next {
		if i < len(base) && B(&base[i]).Head().Address == B(&next[j]).Head().Address && same(&base[i], &next[j]) {
			i++
		}
	}
	return i == len(base)
}

// setOwners notes for each volume the instance that has it before and after the edit.
func (ed *edit) setOwners(old, fresh []element) {
	if len(old) == 0 {
		return
	}
	before, after := volumeOwners(ed.base), volumeOwners(ed.next)
	for i := range old {
		old[i].owner = string(before[old[i].address])
	}
	for j := range fresh {
		fresh[j].owner = ed.ownerBefore(after[fresh[j].address])
	}
}

// volumeOwners maps each attached volume to its instance.
func volumeOwners(s *spec.Spec) map[spec.Address]spec.Address {
	by := map[spec.Address]spec.Address{}
	for i := range s.Instances {
		for _, at := range s.Instances[i].Attach {
			by[at.Volume] = s.Instances[i].Address
		}
	}
	return by
}

// newOwnerPrefix marks the owner of a volume as a new instance.
const newOwnerPrefix = "new "

// isRemoved reports whether a removed block applies to an address. A block that was already present while the address
// was wanted refers to an earlier holder of it.
func (ed *edit) isRemoved(a spec.Address) bool {
	return slices.ContainsFunc(ed.next.Removed, func(r spec.Removed) bool {
		if r.Parked != "" {
			return r.Parked == a
		}
		if !r.From.Covers(a) {
			return false
		}
		return !ed.wanted[a] || !ed.baseHasRemoved(r)
	})
}

// baseHasRemoved reports whether the base spec already had a removed block.
func (ed *edit) baseHasRemoved(r spec.Removed) bool {
	return slices.ContainsFunc(ed.base.Removed, func(b spec.Removed) bool {
		return b.From == r.From && b.Destroy == r.Destroy
	})
}

// existsIn returns a test for whether the record has an instance, shelved or not, a volume or a snapshot at an address.
func existsIn(st state.State) func(spec.Address) bool {
	return func(a spec.Address) bool {
		switch a.Kind() {
		case "volume":
			_, exists := st.Volumes.Get(string(a))
			return exists
		case "snapshot":
			_, exists := st.Snapshots.Get(string(a))
			return exists
		}
		_, placed := st.Instances.Get(string(a))
		_, shelved := st.Shelved.Get(string(a))
		return placed || shelved
	}
}

// existsAfter is existsIn for the record as it will be once the moves are applied.
func existsAfter(st state.State, now func(spec.Address) spec.Address) func(spec.Address) bool {
	after := map[spec.Address]bool{}
	for _, a := range recordedAddresses(st) {
		after[now(a)] = true
	}
	return func(a spec.Address) bool { return after[a] }
}

func recordedAddresses(st state.State) []spec.Address {
	all := make([]spec.Address, 0, st.Instances.Len()+st.Shelved.Len()+st.Volumes.Len())
	for _, in := range st.Instances.All() {
		all = append(all, in.Address)
	}
	for _, s := range st.Shelved.All() {
		all = append(all, s.Instance.Address)
	}
	for _, v := range st.Volumes.All() {
		all = append(all, v.Address)
	}
	for _, s := range st.Snapshots.All() {
		all = append(all, s.Address)
	}
	return all
}

// proposedEdit matches a proposal, whose moves must be marked, against the applied spec.
func proposedEdit(st state.State, base, proposed *spec.Spec) *edit {
	now := AddressMapper(proposed)
	making := map[spec.Address]bool{}
	for op := range st.Open() {
		if op.Brings() || op.Action == state.CreateVolume {
			making[op.Subject()] = true
		}
	}
	exists := existsIn(st)
	called := renameSpec(base, now, &spec.Index{})
	if called != base {
		exists = existsAfter(st, now)
	}
	return newEdit(called, proposed, exists, func(a spec.Address) bool { return making[a] })
}
