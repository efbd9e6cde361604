package diff

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/guard"
	"github.com/novaplan/novaplan/planner/plan"
)

// sortForeign sorts an instance of another stack. All that may happen to it is a move off a draining or fenced host.
func (c *comparison) sortForeign(inst *fleet.Instance) {
	switch {
	case !c.given.Evicts(inst.Address()):
	case inst.IsLostWithHost():
		c.sortFenced(inst)
	case guard.CheckDecidable(c.given, c.holds, c.hosts, c.draft, inst) && c.locate(inst):
		inst.Decidable = true
		if _, overruled := c.given.Overruled[inst.Address()]; overruled {
			c.updater.Release(inst)
		}
		c.result.Drains[inst.Host.Ordinal] = append(c.result.Drains[inst.Host.Ordinal], inst)
	default:
		c.warnBusy(inst)
	}
}

// warnBusy names a guest that a drain passes over because of its own stack's operations, which the plan doesn't show.
func (c *comparison) warnBusy(inst *fleet.Instance) {
	a := inst.Address()
	jobs := c.draft.JobsOf(a)
	leaves := func(j *draft.Job) bool { return j.Op.Action == state.Migrate || j.Vacates() }
	if len(jobs) == 0 || slices.ContainsFunc(jobs, leaves) || !c.hosts.IsDraining(inst.Have.Host) {
		return
	}
	c.draft.Warn(plan.Message{Code: plan.CodeDrainPartial, Address: a,
		Summary: fmt.Sprintf("%s stays on %s for now: its %s is under way", a, inst.Host.Name(), jobs[0].Noun()),
		Detail: []string{"Apply again when that has ended.", fmt.Sprintf(
			"A max_timeout in quota %q ends longer waits, and cuts the power of a guest that is still shutting down.",
			a.Tenant())}})
}

// reportUnmovable reports an instance of another stack that has to leave its host but has no block. Nothing says where
// it may go.
func (c *comparison) reportUnmovable(inst *fleet.Instance) {
	a := inst.Address()
	if inst.Shelved != nil || !c.given.Evicts(a) || len(c.draft.JobsOf(a)) > 0 {
		return
	}
	c.draft.Fail(plan.Message{Code: plan.CodeNotInSpec, Address: a,
		Summary: fmt.Sprintf("%s stays on %s: the spec of stack %s doesn't have it", a, inst.Host.Name(), a.Tenant()),
		Detail:  []string{"Have that stack's folder applied, then apply this one again."}})
}
