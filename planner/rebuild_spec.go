package planner

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// rebuilds reports whether all that is asked for is to rebuild instances.
func rebuilds(asks []Ask) bool {
	return len(asks) > 0 && !slices.ContainsFunc(asks, func(a Ask) bool { return a.Action != AskRebuild })
}

// unclear says of instances that somebody wants rebuilt by files that were not applied yet why nobody can tell which
// machine is meant: the files call it something else, or give its address to another one.
func unclear(st state.State, base, proposed *spec.Spec, asks []Ask) map[spec.Address]string {
	proposed = marked(st, base, withImpliedMoves(st, base, proposed))
	moves := movesOf(proposed)
	called, wanted := map[spec.Address]string{}, addressesOf(proposed)
	for i := range base.Instances {
		if a := base.Instances[i].Address; moves(a) != a {
			called[a] = fmt.Sprintf("the files call it %s", moves(a))
			called[moves(a)] = fmt.Sprintf("it is still %s, until the files are applied", a)
		}
	}
	m := proposedChange(st, base, proposed).machines
	for i := range m.old {
		old := &m.old[i]
		if j, there := m.now[old.address]; there && m.is[i] != j && old.name != m.fresh[j].name {
			called[old.address] = fmt.Sprintf("it is %s, and the files make it %s", old.name, m.fresh[j].name)
		} else if j := m.is[i]; j != none && m.fresh[j].address != old.address {
			called[old.address] = fmt.Sprintf("the files make it %s", m.fresh[j].address)
		}
	}
	for i := range base.Instances {
		if a := base.Instances[i].Address; called[a] == "" && a != a.Block() && !wanted[a] {
			called[a] = "the files don't have it any more"
		}
	}
	asked := map[spec.Address]string{}
	for a, why := range called {
		if slices.ContainsFunc(asks, func(ask Ask) bool { return ask.Instance == a || ask.Instance == a.Block() }) {
			asked[a] = why
		}
	}
	return asked
}

// RebuildSpec returns base with what a new root disk is built from, and what its guest is told, as proposed has it for
// the instances that are asked for. Nothing else of proposed comes into force: the next plan shows that. What proposed
// protects is protected here too. An instance that proposed doesn't have is left out, which nobody can approve.
func RebuildSpec(base, proposed *spec.Spec, asks []Ask) *spec.Spec {
	s := *base
	s.Instances = nil
	wanted := spec.NewIndex(proposed)
	images, keys, networks := map[spec.Address]bool{}, map[spec.Address]bool{}, map[spec.Address]bool{}
	asked := func(a spec.Address) bool {
		return slices.ContainsFunc(asks, func(ask Ask) bool { return ask.Instance == a || ask.Instance == a.Block() })
	}
	for _, in := range base.Instances {
		switch want := wanted.Instances[in.Address]; {
		case !asked(in.Address):
			s.Instances = append(s.Instances, in)
		case want != nil:
			s.Instances = append(s.Instances, toldAs(in, want))
			images[want.Image], keys[want.Keypair] = true, true
			for _, n := range in.NICs {
				networks[n.Network] = true
			}
		}
	}
	s.Images = merge(base.Images, proposed.Images, picked(images, wanted.Images))
	s.Instances = shielded(base, &s, asked)
	s.Keypairs = merge(base.Keypairs, proposed.Keypairs, picked(keys, wanted.Keypairs))
	s.Networks = slices.Clone(base.Networks)
	for i := range s.Networks {
		if n := wanted.Networks[s.Networks[i].Address]; n != nil && networks[n.Address] {
			s.Networks[i].DNS = n.DNS // of a network, it is all that only config drives tell
		}
	}
	return &s
}

// picked takes what is named and there.
func picked[T any](named map[spec.Address]bool, there map[spec.Address]*T) func(spec.Address) bool {
	return func(a spec.Address) bool { return named[a] && there[a] != nil }
}

// toldAs returns an instance with what comes with a new root disk as another version of its block has it.
func toldAs(in spec.Instance, want *spec.Instance) spec.Instance {
	in.Name, in.Image, in.Keypair, in.UserData, in.Metadata, in.ConfigDrive = want.Name, want.Image, want.Keypair,
		want.UserData, want.Metadata, want.ConfigDrive
	in.Source = want.Source
	if want.Locked != "" {
		in.Locked = want.Locked
	}
	in.Lifecycle.PreventDestroy = in.Lifecycle.PreventDestroy || want.Lifecycle.PreventDestroy
	return in
}
