package planner

import (
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/estimate"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
)

// Reestimate replaces the bytes and seconds of a plan that was computed from st, once the guests that it moves have
// been measured. It changes no decision and no digest.
func Reestimate(st state.State, seen *observed.Fleet, p *plan.Plan) { estimate.Plan(st, seen, p) }
