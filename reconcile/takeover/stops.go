package takeover

import (
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
)

// liftStopsOfRunning returns the command that ends the recorded stops of the guests that are seen to run, if there are
// any. Such a stop comes from an archive, and somebody has started the guest since.
func (t *takeover) liftStopsOfRunning(seen *planner.Observed, by string) []state.Command {
	running := map[string]bool{}
	for _, h := range seen.Hosts {
		for _, d := range h.Domains {
			running[d.UUID] = running[d.UUID] || h.Reachable && d.Power.Active()
		}
	}
	lift := &state.Restore{By: by, Known: true}
	for _, in := range t.st.RecordedStops() {
		if running[in.UUID] && t.recorded[in.UUID] != nil {
			lift.Stops = append(lift.Stops, in.LiftStop())
		}
	}
	if len(lift.Stops) == 0 {
		return nil
	}
	return []state.Command{{Restore: lift}}
}
