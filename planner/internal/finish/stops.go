package finish

import (
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// showRecordedStops adds a warning for each recorded stop that the plan is about and leaves as it is. Without it, a
// plan would claim that the guest is as its block says.
func showRecordedStops(given *input.Given, out *draft.Draft) {
	changed := map[spec.Address]bool{}
	for _, set := range out.Stops {
		changed[set.Instance] = true
	}
	for _, in := range given.State.RecordedStops() {
		if given.PassesOver(in.Address) || !given.Chooses(in.Address) {
			continue
		}
		want := given.Index.Instances[in.Address]
		if changed[in.Address] || !given.Owns(in.Address) || want == nil || want.State == spec.Shelved {
			continue
		}
		start := advise.Command("start %s", in.Address)
		detail := fmt.Sprintf(`No apply starts it. %s ends that, and so does state = "stopped" in its block.`, start)
		if in.StopBindsTenant() {
			detail = fmt.Sprintf("No apply starts it, and %s, with %s.", state.OnlyFleetEnds, start)
		}
		out.Warn(plan.Message{Code: plan.CodeRecordedStop, Address: in.Address,
			Summary: fmt.Sprintf("%s was %s", in.Address, in.RecordedStop), Detail: []string{detail}})
	}
}
