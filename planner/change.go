package planner

import (
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// change is a spec that is to replace another one, with what is known of the things that they speak of.
type change struct {
	base, next *spec.Spec
	there      func(spec.Address) bool // the record has something of it
	apart      func(spec.Address) bool // something is being made there, or nothing is to be decided about it now
	said       map[spec.Address]bool   // addresses whose new owner a move that comes with this change has named
	wanted     map[spec.Address]bool   // by base

	machines, volumes *match
}

func changeOf(base, next *spec.Spec, there, apart func(spec.Address) bool) *change {
	ch := &change{
		base: base, next: next, there: there, apart: apart, said: map[spec.Address]bool{},
		wanted: map[spec.Address]bool{},
	}
	if len(next.Removed) > 0 {
		ch.wanted = addressesOf(&spec.Spec{Instances: base.Instances, Volumes: base.Volumes})
	}
	for _, m := range next.Moved {
		if m.Shift == spec.ShiftNow { // base has it under its new address already
			ch.said[m.To], ch.wanted[m.From] = true, true
		}
	}
	for _, r := range next.Removed {
		if r.Parked != "" {
			ch.wanted[r.From] = true
		}
	}
	ch.machines = ch.matched(elementsOf(ch, base.Instances, next.Instances, sameInstance, ifEdited))
	volumes := ifEdited
	if len(ch.machines.old) > 0 { // An unedited volume may have to follow its instance.
		volumes = always
	}
	old, fresh := elementsOf(ch, base.Volumes, next.Volumes, sameVolume, volumes)
	ch.owned(old, fresh)
	ch.volumes = ch.matched(old, fresh)
	return ch
}

// collection selects when the elements of one kind are collected for matching.
type collection int

const (
	ifEdited collection = iota // only if an edit could have changed an identity
	always
)

// elementsOf returns the things that there are and those that are wanted. It returns none, and costs next to nothing,
// when none of them could be another thing than before.
func elementsOf[T any, B spec.Block[T]](
	ch *change, base, next []T, same func(a, b *T) bool, mode collection,
) (old, fresh []element) {
	was := make(map[spec.Address]*T, len(base))
	for i := range base {
		if a := B(&base[i]).Head().Address; ch.there(a) {
			was[a] = &base[i]
		}
	}
	edited, stay := mode == always, 0
	for i := range next {
		a := B(&next[i]).Head().Address
		if old := was[a]; old != nil {
			stay++
			edited = edited || !same(old, &next[i]) || ch.sent(a)
		}
	}
	if !edited && (stay == len(was) || stay == len(next)) { // nothing is gone, or nothing is new
		return nil, nil
	}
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
		// An unedited element of a list that still waits to be created is not one of its neighbours in a new place.
		if waiting := uncreated[a]; waiting != nil && same(waiting, &next[i]) {
			continue
		}
		if was[a] != nil || !ch.there(a) {
			fresh = append(fresh, elementOf(&next[i]))
		}
	}
	return old, fresh
}

// owned says of volumes which machines have them, before and after.
func (ch *change) owned(old, fresh []element) {
	if len(old) == 0 {
		return
	}
	before, after := holders(ch.base), holders(ch.next)
	for i := range old {
		old[i].owner = string(before[old[i].address])
	}
	for j := range fresh {
		a := after[fresh[j].address]
		if fresh[j].owner = string(ch.machines.formerly(a)); fresh[j].owner == "" && a != "" {
			fresh[j].owner = newcomer + string(a)
		}
	}
}

// holders says of every volume which instance has it.
func holders(s *spec.Spec) map[spec.Address]spec.Address {
	by := map[spec.Address]spec.Address{}
	for i := range s.Instances {
		for _, at := range s.Instances[i].Attach {
			by[at.Volume] = s.Instances[i].Address
		}
	}
	return by
}

// newcomer marks the owner of a volume that is a new machine.
const newcomer = "new "

// followsOwner reports whether a volume that another machine had before went along with its own: that has another address
// now, or is gone from a list that was cut. Otherwise somebody gives it to another machine, which loses nothing.
func (l *suspect) followsOwner(before, now string) bool {
	if before == now || before == "" || now == "" {
		return false
	}
	was := spec.Address(before)
	now, isNew := strings.CutPrefix(now, newcomer)
	switch becomes := l.change.machines.becomes(was); {
	case becomes == "":
		return isNew || l.shrunk
	case becomes != was:
		return true
	}
	return !isNew && l.change.machines.becomes(spec.Address(now)) != spec.Address(now)
}

// sent reports whether a removed block says that something is to go. One that stood there already while the thing was
// wanted is about what had the address before.
func (ch *change) sent(a spec.Address) bool {
	return slices.ContainsFunc(ch.next.Removed, func(r spec.Removed) bool {
		if r.Parked != "" {
			return r.Parked == a
		}
		if r.From != a && r.From != a.Block() {
			return false
		}
		return !ch.wanted[a] || !ch.had(r)
	})
}

// had reports whether a removed block stood there before.
func (ch *change) had(r spec.Removed) bool {
	return slices.ContainsFunc(ch.base.Removed, func(b spec.Removed) bool {
		return b.From == r.From && b.Destroy == r.Destroy
	})
}

// recorded reports whether the record has anything of what an address names: a guest with its disks, images of one, or
// a volume.
func recorded(st state.State) func(spec.Address) bool {
	return func(a spec.Address) bool {
		if a.Kind() == "volume" {
			_, there := st.Volumes.Get(string(a))
			return there
		}
		_, placed := st.Instances.Get(string(a))
		_, shelved := st.Shelved.Get(string(a))
		return placed || shelved
	}
}
