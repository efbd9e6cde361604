package target

import (
	"slices"

	"github.com/novaplan/novaplan/internal/attribute"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Rebuild returns base with the image and the config drive data of the asked instances taken from proposed. Locks and
// prevent_destroy in proposed apply too; its other edits are left for the next plan. An asked instance that proposed
// lacks is left out, which blocks the plan.
func Rebuild(base, proposed *spec.Spec, asks []plan.Ask) *spec.Spec {
	s := *base
	s.Instances = nil
	wanted := spec.NewIndex(proposed)
	images, keys, networks := map[spec.Address]bool{}, map[spec.Address]bool{}, map[spec.Address]bool{}
	asked := func(a spec.Address) bool {
		return slices.ContainsFunc(asks, func(ask plan.Ask) bool {
			return ask.Instance == a || ask.Instance == a.Block()
		})
	}
	for _, in := range base.Instances {
		switch want := wanted.Instances[in.Address]; {
		case !asked(in.Address):
			s.Instances = append(s.Instances, in)
		case want != nil:
			s.Instances = append(s.Instances, withRebuildAttributes(in, want))
			images[want.Image], keys[want.Keypair] = true, true
			for _, n := range in.NICs {
				networks[n.Network] = true
			}
		}
	}
	s.Images = merge(base.Images, proposed.Images, pickDeclared(images, wanted.Images))
	s.Instances = shieldUnselected(base, &s, asked)
	s.Keypairs = merge(base.Keypairs, proposed.Keypairs, pickDeclared(keys, wanted.Keypairs))
	s.Networks = slices.Clone(base.Networks)
	for i := range s.Networks {
		if n := wanted.Networks[s.Networks[i].Address]; n != nil && networks[n.Address] {
			s.Networks[i].DNS = n.DNS // DNS is the only network attribute that affects nothing but config drives.
		}
	}
	return withOutputs(&s, proposed)
}

// pickDeclared returns a test for the addresses that are both named and declared.
func pickDeclared[T any](named map[spec.Address]bool, declared map[spec.Address]*T) func(spec.Address) bool {
	return func(a spec.Address) bool { return named[a] && declared[a] != nil }
}

// withRebuildAttributes returns in with the attributes that a rebuild applies, and any added protection, taken from
// want.
func withRebuildAttributes(in spec.Instance, want *spec.Instance) spec.Instance {
	attribute.Copy(attribute.FirstBoot, &in, want)
	in.Image, in.Source = want.Image, want.Source
	if want.Locked != "" {
		in.Locked = want.Locked
	}
	in.Lifecycle.PreventDestroy = in.Lifecycle.PreventDestroy || want.Lifecycle.PreventDestroy
	return in
}
