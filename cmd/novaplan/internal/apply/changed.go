package apply

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/planner/plan"
)

// changedInstances returns the instances that a plan works on or renames. An edit that is only recorded changes nothing
// that the closing table shows.
func changedInstances(p *wire.Plan, instances []wire.Instance) []wire.Instance {
	changed := changedAddresses(p)
	return slices.DeleteFunc(slices.Clone(instances), func(in wire.Instance) bool { return !changed[in.Address] })
}

func changedAddresses(p *wire.Plan) map[string]bool {
	changed := map[string]bool{}
	for i := range p.Operations {
		changed[p.Operations[i].Instance] = true
	}
	for i := range p.Changes {
		if c := &p.Changes[i]; c.Reason.Code != plan.ReasonSettings && !c.IsBlockEdit() {
			changed[c.Address] = true
		}
	}
	return changed
}
