package planner

import (
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/input"
)

// Refreshes returns the commands that bring the record's adopted guests up to date with an observation. Compute plans
// as if they were committed, so they must be before its plan is approved.
func Refreshes(st state.State, obs *Observed) []state.Refresh {
	_, news := input.Refresh(st, obs)
	return news
}
