package attention

import (
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/planner"
)

// addHeldModes lists the drains and other edits of hosts' modes that wait with a plan. Each is an item of its own, so
// that it is notified although an earlier plan has been waiting for days.
func (f *finder) addHeldModes(p *state.PendingPlan) {
	if f.State.Desired == nil || p.Manifest.TenantName() != "" {
		return
	}
	for _, clause := range p.Why {
		held, ok := planner.ParseHeldMode(clause)
		if host := f.State.Desired.Index.Hosts[held.Host]; ok && host != nil {
			f.add(keyOf(PlanWaiting, held.Host, held.Noun),
				fmt.Sprintf("the %s of host %s waits for approval of plan %s", held.Noun, host.Name, p.ID),
				advise.Command("approve %s", p.ID)+" shows that plan, and asks")
		}
	}
}
