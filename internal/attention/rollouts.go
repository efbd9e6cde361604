package attention

import (
	"cmp"
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
)

// addSetbacks lists the guests that didn't get ready, and the rollouts that they have halted.
func (f *finder) addSetbacks() {
	for _, in := range f.State.Setbacks() {
		a, s, want := in.Address, in.Setback, f.State.Desired.Index.Instances[in.Address]
		if want == nil {
			continue
		}
		if s.Away && f.shouldRun(a) && f.byKey[keyOf(GuestDown, a, "")] == nil {
			remedy := advise.Command("console -log %s", a) + " shows its boot, and `novaplan apply` checks it again"
			if s.Action == state.RebuildOrRestore && !s.Reverted {
				remedy += "; " + cmp.Or(planner.Objection(f.State, in, plan.AskRevert),
					advise.Command("revert %s", a)+" brings back its old disk")
			}
			f.add(keyOf(NotReady, a, ""), "not ready: "+s.Why, remedy)
		}
		if !s.HasHalted() {
			continue
		}
		problem := fmt.Sprintf("its %s has halted the rollout of %s", s.Action, f.State.UpdateScope(want))
		remedy := "take the edit back or mend it; `novaplan plan` shows how an apply would go on"
		if s.Reverted {
			problem += " and was taken back"
		}
		if !s.Away {
			problem += ": " + s.Why
		}
		f.add(keyOf(RolloutHalted, a, ""), problem, remedy)
	}
}
