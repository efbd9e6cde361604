package planner

import (
	"maps"
	"slices"

	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/internal/schedule"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// findings are the results of a run of the phases, besides its plan.
type findings struct {
	picker   *schedule.Picker              // for Explain
	resizes  []*fleet.Instance             // those that need another size
	withheld map[spec.Address]plan.Message // see input.Given.Withheld
}

// runAndSearch runs the phases until the plan does no handover of an address or volume by half. What is withheld has
// no such job in the next run, so each run withholds others.
func runAndSearch(given *input.Given) (*plan.Plan, *schedule.Picker) {
	for {
		p, found := runUntilPlaced(given)
		maps.Copy(found.withheld, given.Withheld)
		if len(found.withheld) == len(given.Withheld) {
			return p, found.picker
		}
		given = new(*given)
		given.Withheld = found.withheld
	}
}

// runUntilPlaced places instances one by one, as Nova does. Only if that leaves one without a host does it plan again,
// with a search for all at once. If that fails too, it tries the room that shrinking guests give back.
func runUntilPlaced(given *input.Given) (*plan.Plan, findings) {
	p, found := runPhases(given)
	if hasUnplaced(p, plan.CodeNoValidHost) {
		given = new(*given)
		given.Searches = true
		p, found = runPhases(given)
	}
	if !hasUnplaced(p, plan.CodeNoValidHost, plan.CodeNoOrder) ||
		!slices.ContainsFunc(found.resizes, (*fleet.Instance).Shrinks) {
		return p, found
	}
	given = new(*given)
	given.ShrinksFirst = true
	if better, more := runPhases(given); len(better.Unplaced) < len(p.Unplaced) {
		return better, more
	}
	return p, found
}

func hasUnplaced(p *plan.Plan, codes ...string) bool {
	return slices.ContainsFunc(p.Unplaced, func(u plan.Unplaced) bool { return slices.Contains(codes, u.Reason.Code) })
}
