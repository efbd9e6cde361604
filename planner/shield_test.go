package planner

import (
	"slices"
	"testing"

	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Targeting an instance includes its image and flavor. Other instances that use them stay unchanged until the whole
// spec is applied.
func TestOnlyWhatIsChosenIsRebuiltOrResized(t *testing.T) {
	s := fleetSpec(2, inst("a", "small"), inst("b", "small"), inst("c", "small"))
	s.Images = []spec.Image{
		{Address: "image.i", Name: "i", Location: "https://a/os.qcow2", Format: "qcow2", Checksum: sum("1")},
	}
	image := edit(s, func(s *spec.Spec) {
		s.Images = []spec.Image{
			{Address: "image.i", Name: "i", Location: "https://a/os.qcow2", Format: "qcow2", Checksum: sum("2")},
		}
	})
	flavor := edit(s, func(s *spec.Spec) {
		s.Flavors = slices.Clone(s.Flavors)
		s.Flavors[0].RAM *= 2
	})
	bridge := edit(s, func(s *spec.Spec) {
		s.Networks = slices.Clone(s.Networks)
		s.Networks[0].Bridge = "br1"
	})
	drain := edit(s, func(s *spec.Spec) { s.Hosts[0].Mode = spec.ModeDrain })
	for name, c := range map[string]struct {
		next    *spec.Spec
		options plan.Options
		changes []spec.Address
	}{
		"one by name": {image, plan.Options{Target: []spec.Address{"instance.a"}},
			[]spec.Address{"instance.a"}},
		"one with its image": {image, plan.Options{Target: []spec.Address{"instance.a", "image.i"}},
			[]spec.Address{"instance.a"}},
		"one without its image": {image,
			plan.Options{Target: []spec.Address{"instance.a"}, Exclude: []spec.Address{"image.i"}}, nil},
		"all but one": {image, plan.Options{Exclude: []spec.Address{"instance.a"}},
			[]spec.Address{"instance.b", "instance.c"}},
		"one by name, another size": {flavor, plan.Options{Target: []spec.Address{"instance.a"}},
			[]spec.Address{"instance.a"}},
		"all but one, another size": {flavor, plan.Options{Exclude: []spec.Address{"instance.a"}},
			[]spec.Address{"instance.b", "instance.c"}},
		"all but one, on another bridge": {bridge, plan.Options{Exclude: []spec.Address{"instance.a"}},
			[]spec.Address{"instance.b", "instance.c"}},
		"all but one, on a host to vacate": {drain, plan.Options{Exclude: []spec.Address{"instance.a"}},
			[]spec.Address{"instance.c"}},
	} {
		w := newTestFleet(t, s)
		for a := range w.obs.Hosts {
			w.obs.Hosts[a].Inventory.Bridges = []string{"br0", "br1"}
			w.recordHost(a)
		}
		w.converge(s)
		w.plugIn("br0")
		p := w.approve(c.next, c.options)
		var changes []spec.Address
		for _, ch := range p.Changes {
			if ch.Address.Kind() == "instance" {
				changes = append(changes, ch.Address)
			}
		}
		if slices.Sort(changes); !slices.Equal(changes, c.changes) {
			t.Errorf("%s: %v, want %v; errors %+v", name, changes, c.changes, p.Errors)
		}
	}
}
