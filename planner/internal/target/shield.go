package target

import (
	"maps"
	"slices"

	"github.com/novaplan/novaplan/planner/internal/refs"
	"github.com/novaplan/novaplan/spec"
)

// componentsOf returns the images, flavors and volumes of the selected instances, except the excluded ones.
func componentsOf(proposed *spec.Spec, pick func(spec.Address) bool, exclude refs.Selection) map[spec.Address]bool {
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
		return a == "" || exclude.HasAny([]spec.Address{a})
	})
	return of
}

// shieldUnselected returns the instances of s, with the unselected ones set to ignore changes of their image and
// flavor. A selected instance brings along these blocks, which others may share. The others follow with the next
// complete plan.
func shieldUnselected(base, s *spec.Spec, pick func(spec.Address) bool) []spec.Instance {
	was, now := spec.NewIndex(base), spec.NewIndex(s)
	out := slices.Clone(s.Instances)
	for i := range out {
		in := &out[i]
		if pick(in.Address) || was.Instances[in.Address] == nil {
			continue
		}
		if a, b := was.Images[in.Image], now.Images[in.Image]; a != nil && b != nil &&
			(a.Location != b.Location || a.Checksum != b.Checksum || a.Digest != b.Digest) {
			ignoreChanges(in, "image")
		}
		if a, b := was.Flavors[in.Flavor], now.Flavors[in.Flavor]; a != nil && b != nil &&
			(flavorSizes(a) != flavorSizes(b) || !a.HasSameSetup(b)) {
			ignoreChanges(in, "flavor")
		}
	}
	return out
}

func flavorSizes(f *spec.Flavor) [5]int64 {
	return [5]int64{int64(f.VCPUs), int64(f.RAM), int64(f.Disk), int64(f.Ephemeral), int64(f.Swap)}
}

func ignoreChanges(in *spec.Instance, attribute string) {
	if !in.Ignores(attribute) {
		in.Lifecycle.IgnoreChanges = append(slices.Clip(in.Lifecycle.IgnoreChanges), attribute)
	}
}
