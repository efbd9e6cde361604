package simulation

import (
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
)

// deleteImageByHand deletes the cached images in the pool of an idle instance, with or without their markers. The
// operator then applies, which puts them back.
func (s *simulation) deleteImageByHand() {
	st := s.newestRecord()
	in := pickFrom(s, st.Instances.All(), func(in *state.Instance) bool {
		return in.Found == nil && in.Image.Kind() == "image" && in.Pool.Traits().Overlays && s.isIdle(in)
	})
	if in == nil || st.Level < state.LevelDrift {
		return
	}
	pattern := in.Pool.Dir() + "/" + pick(s, []string{"np-image-*.qcow2", "np-image-*"})
	s.log("somebody deletes %s on %s: %v", pattern, in.Host, s.world.DeleteFiles(in.Host.Short(), pattern))
	s.counts.Outsiders++
	s.apply(s.randomDuration(5*time.Second, 40*time.Second), planner.Options{AllowPartial: true})
}
