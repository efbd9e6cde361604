package input

import (
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
)

// VerdictOn returns the obstacles to moving an instance, from an inspection or else from the record.
func (g *Given) VerdictOn(in *state.Instance) observed.Verdict {
	var v observed.Verdict
	if found := g.Observed.Verdicts[in.UUID]; found != nil {
		v = *found
	}
	if len(v.Obstacles) == 0 && in.Found != nil {
		v.Obstacles = in.Found.Obstacles
	}
	if o := in.PatchObstacle(); o != nil {
		v.Obstacles = append(state.Obstacles{*o}, v.Obstacles...)
	}
	if o := in.DeviceObstacle(); o != nil {
		v.Obstacles = append(state.Obstacles{*o}, v.Obstacles...)
	}
	return v
}
