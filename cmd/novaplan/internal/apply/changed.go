package apply

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/planner"
)

// changedInstances returns the instances that a plan works on or renames. An edit that is only recorded changes nothing
// that the closing table shows.
func changedInstances(plan *wire.Plan, instances []wire.Instance) []wire.Instance {
	changed := map[string]bool{}
	for i := range plan.Operations {
		changed[plan.Operations[i].Instance] = true
	}
	for i := range plan.Changes {
		if c := &plan.Changes[i]; c.Reason.Code != planner.ReasonSettings && !c.IsBlockEdit() {
			changed[c.Address] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(instances), func(in wire.Instance) bool { return !changed[in.Address] })
}
