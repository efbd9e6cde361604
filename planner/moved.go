package planner

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// impliedMoves returns the moved blocks that nobody has to write: adding count makes web web[0], removing it makes
// web[0] web, or whichever element it is; and what holds no data and is the same under a new address was renamed.
func impliedMoves(st state.State, base, proposed *spec.Spec) []spec.Moved {
	moves := becameList(st, proposed, knownBefore(st, base), proposed.Instances)
	moves = append(moves, becameList(st, proposed, base.Volumes, proposed.Volumes)...)
	moves = append(moves, sameAgain(proposed, base.Pools, proposed.Pools, func(p *spec.Pool) string {
		return p.Path
	})...)
	moves = append(moves, sameAgain(proposed, base.Flavors, proposed.Flavors, func(f *spec.Flavor) string {
		return fmt.Sprint(f.VCPUs, f.RAM, f.Disk, f.Ephemeral, f.Swap, f.MaxVCPUs, f.MaxRAM, f.ExtraSpecs)
	})...)
	moves = append(moves, sameAgain(proposed, base.Networks, proposed.Networks, func(n *spec.Network) string {
		return fmt.Sprintf("%q", []string{n.Bridge, n.PhysicalNetwork, n.LibvirtNetwork, n.CIDR, n.Gateway})
	})...)
	moves = append(moves, sameAgain(proposed, base.Keypairs, proposed.Keypairs, func(k *spec.Keypair) string {
		return k.PublicKey
	})...)
	moves = append(moves, sameAgain(proposed, base.Images, proposed.Images, func(i *spec.Image) string {
		return i.Wording()
	})...)
	return append(moves, sameAgain(proposed, base.Groups, proposed.Groups, func(g *spec.ServerGroup) string {
		return fmt.Sprint(g.Policy, g.MaxServerPerHost, g.SplitWhileMoving)
	})...)
}

// knownBefore are the instances of the revision in force, and what else the record has since it was rebuilt.
func knownBefore(st state.State, base *spec.Spec) []spec.Instance {
	all := slices.Clip(base.Instances)
	if st.Instances.Len() <= len(all) {
		return all
	}
	wanted := addressesOf(&spec.Spec{Instances: all})
	for _, in := range st.Instances.All() {
		if !wanted[in.Address] {
			all = append(all, spec.Instance{Address: in.Address, Name: in.Name})
		}
	}
	return all
}

// becameList moves what was a single block to the element of its list that it is, and the other way round.
func becameList[T any, B spec.Block[T]](st state.State, proposed *spec.Spec, before, after []T) []spec.Moved {
	there := recorded(st)
	single, lists := map[spec.Address]*T{}, map[spec.Address][]*T{}
	for i := range after {
		if a := B(&after[i]).Head().Address; a.Block() == a {
			single[a] = &after[i]
		} else {
			lists[a.Block()] = append(lists[a.Block()], &after[i])
		}
	}
	var moves []spec.Moved
	was := map[spec.Address][]element{}
	for i := range before {
		a := B(&before[i]).Head().Address
		block := a.Block()
		becomesList := block == a && single[a] == nil && len(lists[a]) > 0
		becomesOne := block != a && single[block] != nil && !there(block)
		if !becomesList && !becomesOne || !there(a) || movedAway(proposed, a) { // few do, of many
			continue
		}
		e := elementOf(&before[i])
		if becomesOne {
			was[block] = append(was[block], e)
			continue
		}
		var list []element
		for _, one := range lists[a] {
			list = append(list, elementOf(one))
		}
		if i := which(list, &e); !there(list[i].address) {
			moves = append(moves, spec.Moved{From: a, To: list[i].address})
		}
	}
	for i := range after { // in their order, so that plans are the same every time
		if a := B(&after[i]).Head().Address; len(was[a]) > 0 {
			e := elementOf(single[a])
			moves = append(moves, spec.Moved{From: was[a][which(was[a], &e)].address, To: a})
		}
	}
	return moves
}

// which returns the element of a list that something is: the one with its name, or else the first.
func which(list []element, e *element) int {
	return max(slices.IndexFunc(list, func(l element) bool { return l.name == e.name }), 0)
}

// sameAgain moves blocks that are the same under another address, unless several are.
func sameAgain[T any, B spec.Block[T]](proposed *spec.Spec, before, after []T, body func(*T) string) []spec.Moved {
	was, is := map[spec.Address]bool{}, map[spec.Address]bool{}
	for i := range before {
		was[B(&before[i]).Head().Address] = true
	}
	for i := range after {
		is[B(&after[i]).Head().Address] = true
	}
	left := map[string][]spec.Address{}
	for i := range before {
		if a := B(&before[i]).Head().Address; !is[a] && !movedAway(proposed, a) {
			left[body(&before[i])] = append(left[body(&before[i])], a)
		}
	}
	if len(left) == 0 {
		return nil
	}
	fresh := map[string][]spec.Address{}
	for i := range after {
		if a := B(&after[i]).Head().Address; !was[a] && !slices.ContainsFunc(proposed.Moved, func(m spec.Moved) bool {
			return m.To == a
		}) {
			fresh[body(&after[i])] = append(fresh[body(&after[i])], a)
		}
	}
	var moves []spec.Moved
	for i := range before {
		if old, now := left[body(&before[i])], fresh[body(&before[i])]; len(old) == 1 && len(now) == 1 &&
			old[0] == B(&before[i]).Head().Address {
			moves = append(moves, spec.Moved{From: old[0], To: now[0]})
		}
	}
	return moves
}

// movedAway reports whether a moved block is about an address or its block.
func movedAway(s *spec.Spec, a spec.Address) bool {
	return slices.ContainsFunc(s.Moved, func(m spec.Moved) bool {
		return m.Shift != spec.ShiftDone && (m.From == a || m.From == a.Block())
	})
}
