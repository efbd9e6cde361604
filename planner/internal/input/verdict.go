package input

import (
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
)

// VerdictOn returns what keeps an instance from moving: what a closer look has found, or else what the record knows.
func (g *Given) VerdictOn(in *state.Instance) observed.Verdict {
	var v observed.Verdict
	if found := g.Observed.Verdicts[in.UUID]; found != nil {
		v = *found
	}
	if len(v.Obstacles) == 0 && in.Found != nil {
		v.Obstacles = in.Found.Obstacles
	}
	return v
}
