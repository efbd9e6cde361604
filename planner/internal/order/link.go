package order

import (
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// barrierWorth is how many links a barrier has to save. Small plans read better without one.
const barrierWorth = 256

// linkAll is link through a barrier, if both lists are long.
func linkAll(given *input.Given, out *draft.Draft, later, earlier []*draft.Job) {
	if len(later)*len(earlier) < len(later)+len(earlier)+barrierWorth || !given.State.RecordsBarriers() {
		link(later, earlier)
		return
	}
	first := earlier[0].Op.Instance
	barrier := []*draft.Job{out.Add(&draft.Job{From: -1, To: -1, Op: state.Operation{
		Action: state.Barrier, Barrier: spec.NewAddress("barrier", first.Label()).In(first.Tenant()),
		Reason: state.Reason{
			Code:    plan.ReasonDependsOn,
			Message: fmt.Sprintf("%d operations come after %d others", len(later), len(earlier)),
		},
	}}, nil)}
	link(barrier, earlier)
	link(later, barrier)
}

// link makes each of the later jobs wait for all the earlier ones.
func link(later, earlier []*draft.Job) {
	for _, j := range later {
		if len(earlier) == 1 {
			j.WaitFor(earlier[0])
			continue
		}
		has := make(map[*draft.Job]bool, len(j.After)+len(earlier))
		for _, before := range j.After {
			has[before] = true
		}
		for _, before := range earlier {
			if !has[before] {
				has[before], j.After = true, append(j.After, before)
			}
		}
	}
}
