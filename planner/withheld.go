package planner

import (
	"maps"
	"reflect"
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// Withheld returns the blocks that have to wait for somebody's word, so that the rest of a plan can go ahead without
// them (Options.Exclude): those that would lose or interrupt something, and whatever belongs together with them. base
// is the spec in force, proposed the one that p is for. It returns nil when all of p waits: above the cap, when nothing
// goes by itself, and when it can't be carried out as it is.
func Withheld(p *Plan, policy Policy, base, proposed *spec.Spec) []spec.Address {
	if policy.Auto != AutoSafe && policy.Auto != "" || base == nil || proposed == nil {
		return nil
	}
	if !Judge(p, Policy{Auto: AutoAll, Cap: policy.Cap}).Auto {
		return nil
	}
	var held []spec.Address
	for i := range p.Changes {
		if ch := &p.Changes[i]; needsWord(ch) {
			held = append(held, ch.Address)
		}
	}
	held = append(held, p.Discard...)
	if len(held) == 0 {
		return nil
	}
	t := ties{}
	changed := changedBlocks(base, proposed)
	for _, s := range []*spec.Spec{base, proposed} {
		t.add(s, changed)
	}
	return t.reach(held)
}

// needsWord reports whether a change is one that AutoSafe leaves to somebody; see unsafe.
func needsWord(ch *Change) bool {
	return deedOf(ch) != "" || ch.Action == ActDeleteVolume || ch.Action == ActDetach ||
		ch.Reason.Code == ReasonSuccessor && ch.Action != ActContinue
}

// ties say which blocks can't be decided about apart. Instances are tied as whole blocks, to each other by what both
// have or want: a group, a volume, an address, a name, a flavor or an image that changes. What isn't the address of a
// block begins with a space.
type ties map[spec.Address]map[spec.Address]bool

func (t ties) tie(a, b spec.Address) {
	for _, pair := range [][2]spec.Address{{a, b}, {b, a}} {
		if t[pair[0]] == nil {
			t[pair[0]] = map[spec.Address]bool{}
		}
		t[pair[0]][pair[1]] = true
	}
}

func (t ties) add(s *spec.Spec, changed map[spec.Address]bool) {
	for i := range s.Instances {
		in := &s.Instances[i]
		block := in.Address.Block()
		for _, a := range named(in) {
			if a != "" && (changed[a] || a.Kind() == "server_group" || a.Kind() == "volume") && a.Kind() != "host" &&
				a.Kind() != "zone" {
				t.tie(block, a)
			}
		}
		for _, list := range [][]spec.Address{in.SameHost, in.DifferentHost, in.DependsOn} {
			for _, a := range list {
				t.tie(block, a.Block())
			}
		}
		t.tie(block, " name "+spec.Address(in.Name))
		for _, n := range in.NICs {
			if n.FixedIP != "" {
				t.tie(block, " ip "+n.Network+" "+spec.Address(n.FixedIP))
			}
			if n.MAC != "" {
				t.tie(block, " mac "+spec.Address(n.MAC))
			}
		}
	}
	for i := range s.Snapshots {
		if b := &s.Snapshots[i]; changed[b.Address] {
			t.tie(b.Address, b.Instance.Block())
		}
	}
	for _, m := range s.Moved {
		t.tie(m.From.Block(), m.To.Block())
	}
}

// reach lists what is tied to any of some blocks, these included.
func (t ties) reach(from []spec.Address) []spec.Address {
	found := map[spec.Address]bool{}
	var next []spec.Address
	visit := func(a spec.Address) {
		if !found[a] {
			found[a] = true
			next = append(next, a)
		}
	}
	for _, a := range from {
		visit(a.Block())
	}
	for len(next) > 0 {
		a := next[len(next)-1]
		next = next[:len(next)-1]
		for b := range t[a] {
			visit(b)
		}
	}
	maps.DeleteFunc(found, func(a spec.Address, _ bool) bool { return a == "" || a[0] == ' ' })
	return slices.Sorted(maps.Keys(found))
}

// changedBlocks are the blocks, instances and hosts aside, that two specs don't say the same of.
func changedBlocks(one, other *spec.Spec) map[spec.Address]bool {
	changed := map[spec.Address]bool{}
	compare(changed, one.Flavors, other.Flavors)
	compare(changed, one.Images, other.Images)
	compare(changed, one.Networks, other.Networks)
	compare(changed, one.Pools, other.Pools)
	compare(changed, one.Groups, other.Groups)
	compare(changed, one.Volumes, other.Volumes)
	compare(changed, one.Snapshots, other.Snapshots)
	compare(changed, one.Keypairs, other.Keypairs)
	compare(changed, one.SecurityGroups, other.SecurityGroups)
	return changed
}

func compare[T any, B spec.Block[T]](changed map[spec.Address]bool, one, other []T) {
	was := make(map[spec.Address]*T, len(one))
	for i := range one {
		a := B(&one[i]).Head().Address
		was[a], changed[a] = &one[i], true
	}
	for i := range other {
		a := B(&other[i]).Head().Address
		if changed[a] = was[a] == nil || !sameBut(*was[a], other[i]); !changed[a] {
			delete(changed, a)
		}
	}
}

// sameBut compares two blocks without regard to where they are written.
func sameBut[T any](a, b T) bool {
	for _, v := range []reflect.Value{reflect.ValueOf(&a).Elem(), reflect.ValueOf(&b).Elem()} {
		if source := v.FieldByName("Source"); source.IsValid() && source.Type() == reflect.TypeFor[spec.Source]() {
			source.SetZero()
		}
	}
	return reflect.DeepEqual(a, b)
}
