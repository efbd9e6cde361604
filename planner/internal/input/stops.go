package input

import (
	"maps"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
)

// applyRecordedStops makes the blocks in Index say "stopped" for the guests with a recorded stop, so that no phase
// needs to know about those. Spec stays as it was written, because edits and renames are found in it.
func (g *Given) applyRecordedStops() {
	stopped := g.State.RecordedStops()
	if len(stopped) == 0 {
		return
	}
	desired, index := *g.Desired, *g.Index
	index.Instances = maps.Clone(index.Instances)
	for _, in := range stopped {
		if block := index.Instances[in.Address]; block != nil && !g.AsksToStart(in) {
			overruled := *block
			overruled.State = in.WantedPower(block)
			index.Instances[in.Address] = &overruled
		}
	}
	desired.Index = &index
	g.Desired, g.Index = &desired, &index
}

// AsksToStart reports whether a one-off command starts the instance, and may end its recorded stop.
func (g *Given) AsksToStart(in *state.Instance) bool {
	ask := g.AskFor(in.Address)
	return ask != nil && ask.Action == plan.AskStart && (ask.ByFleet || !in.StopBindsTenant())
}
