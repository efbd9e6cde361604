package planner

import (
	"slices"
	"testing"

	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// While one change of a block is refused, nothing else of it is destroyed; other blocks go on.
func TestNothingIsDestroyedBesideARefusedChange(t *testing.T) {
	base := namedList("ann", "bob", "cid")
	base.Instances[0].Locked = "audit"
	other := inst("other", "small")
	base.Instances = append(base.Instances, other)
	base.Images = append(base.Images, spec.Image{Address: "image.new", Name: "new", Location: "/new", Format: "qcow2"})
	less := func(s *spec.Spec) { // the last of the list, with its volume, and the other one
		s.Instances, s.Volumes = slices.Clone(s.Instances[:2]), slices.Clone(s.Volumes[:2])
	}
	for name, c := range map[string]struct {
		change func(*spec.Spec)
		lost   int
	}{
		"nothing refused": {less, 3},
		"an address": {func(s *spec.Spec) {
			less(s)
			s.Instances[1].NICs = []spec.NIC{{Network: "network.n", FixedIP: "10.0.255.255"}} // the broadcast address
		}, 1},
		"a smaller volume": {func(s *spec.Spec) {
			less(s)
			s.Volumes[0].Size = 512
		}, 2},
		"a rebuild beside a locked one": {func(s *spec.Spec) {
			for i := range s.Instances {
				s.Instances[i].Image = "image.new"
			}
		}, 1},
		"a volume that gets smaller when its instance goes": {func(s *spec.Spec) {
			s.Instances, s.Volumes = slices.Clone(s.Instances[:2]), slices.Clone(s.Volumes)
			s.Volumes[2].Size = 512
		}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			w := newTestFleet(t, base)
			w.converge(base)
			next := edit(base, c.change)
			if p := w.plan(next, plan.Options{}); p.Summary.LostDisks != c.lost {
				t.Errorf("%d disks are lost, want %d: %+v\n%+v", p.Summary.LostDisks, c.lost, p.Changes, p.Errors)
			}
		})
	}
}
