package simulation

import (
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
)

// deleteImageByHand deletes the cached images in the pool of an idle instance, with or without their markers. The
// operator then applies, which puts them back.
func (s *simulation) deleteImageByHand() {
	st := s.newestRecord()
	in := pickFrom(s, st.Instances.All(), func(in *state.Instance) bool {
		return in.Found == nil && in.Image.Kind() == "image" && in.Pool.Traits().Overlays && s.isIdle(in)
	})
	if in == nil {
		return
	}
	pattern := in.Pool.Dir() + "/" + pick(s, []string{"np-image-*.qcow2", "np-image-*"})
	s.log("somebody deletes %s on %s: %v", pattern, in.Host, s.world.DeleteFiles(in.Host.Short(), pattern))
	s.counts.Outsiders++
	s.apply(s.randomDuration(5*time.Second, 40*time.Second), plan.Options{AllowPartial: true})
}

// standsOnPartialImage reports whether a cached image below a domain's disks is only partly put back.
func (s *simulation) standsOnPartialImage(d sim.DomainTruth) bool {
	isElsewhere := func(f sim.DiskTruth) bool { return f.Host != "" && f.Host != d.Host }
	files := slices.DeleteFunc(s.world.Truth().Disks, isElsewhere)
	return slices.ContainsFunc(files, func(image sim.DiskTruth) bool {
		return image.Incomplete && strings.HasPrefix(image.Name, "np-image-") &&
			slices.ContainsFunc(files, func(f sim.DiskTruth) bool {
				return f.BackingPath == image.Path && slices.Contains(d.Disks, f.Path)
			})
	})
}
