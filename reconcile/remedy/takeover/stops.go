package takeover

import (
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
)

// liftStopsOfRunning returns the command that ends the archived stops of the guests that are seen to run, if there are
// any. Somebody has started such a guest since. Any other stop of a running guest has yet to be carried out.
func (t *takeover) liftStopsOfRunning(seen *observed.Fleet, by string) []state.Command {
	running := map[string]bool{}
	for _, h := range seen.Hosts {
		for _, d := range h.Domains {
			running[d.UUID] = running[d.UUID] || h.Reachable && d.Power.Active()
		}
	}
	lift := &state.RecordFound{By: by, Known: true}
	for _, in := range t.st.RecordedStops() {
		if running[in.UUID] && t.recorded[in.UUID] != nil && t.st.HasArchivedStop(in) {
			lift.Stops = append(lift.Stops, in.LiftStop())
		}
	}
	if len(lift.Stops) == 0 {
		return nil
	}
	return []state.Command{{Restore: lift}}
}
