package planner

import (
	"maps"
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// What is chosen brings along what it is made of: its image, its flavor, its volumes. Others may name the same image or
// flavor, and nobody chose them: they ignore that change until a plan looks at all of the folder again.

// madeOf returns what the chosen instances of a proposal are made of, but for what is excluded.
func madeOf(proposed *spec.Spec, pick func(spec.Address) bool, exclude selection) map[spec.Address]bool {
	of := map[spec.Address]bool{}
	for i := range proposed.Instances {
		in := &proposed.Instances[i]
		if !pick(in.Address) {
			continue
		}
		of[in.Image], of[in.Flavor] = true, true
		for _, at := range in.Attach {
			of[at.Volume] = true
		}
	}
	maps.DeleteFunc(of, func(a spec.Address, _ bool) bool {
		return a == "" || exclude.names([]spec.Address{a})
	})
	return of
}

// shielded returns the instances of s so that those that weren't chosen stay as they are, whatever became of their
// images and flavors.
func shielded(base, s *spec.Spec, pick func(spec.Address) bool) []spec.Instance {
	was, now := spec.NewIndex(base), spec.NewIndex(s)
	out := slices.Clone(s.Instances)
	for i := range out {
		in := &out[i]
		if pick(in.Address) || was.Instances[in.Address] == nil {
			continue
		}
		if a, b := was.Images[in.Image], now.Images[in.Image]; a != nil && b != nil &&
			(a.Location != b.Location || a.Checksum != b.Checksum || a.Digest != b.Digest) {
			ignore(in, "image")
		}
		if a, b := was.Flavors[in.Flavor], now.Flavors[in.Flavor]; a != nil && b != nil &&
			flavorSizes(a) != flavorSizes(b) {
			ignore(in, "flavor")
		}
	}
	return out
}

func flavorSizes(f *spec.Flavor) [5]int64 {
	return [5]int64{int64(f.VCPUs), int64(f.RAM), int64(f.Disk), int64(f.Ephemeral), int64(f.Swap)}
}

func ignore(in *spec.Instance, attribute string) {
	if !in.Ignores(attribute) {
		in.Lifecycle.IgnoreChanges = append(slices.Clip(in.Lifecycle.IgnoreChanges), attribute)
	}
}
