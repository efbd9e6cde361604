package planner

import (
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/guard"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/spec"
)

// Refreshes returns the commands that bring the record's adopted guests up to date with an observation. Compute plans
// as if they were committed, so they must be before its plan is approved.
func Refreshes(st state.State, obs *observed.Fleet) []state.Refresh {
	_, news := input.Refresh(st, obs)
	return news
}

// ObstaclesToShutdown returns those of a guest's start obstacles that keep an operation from shutting it down. want is
// its block, and may be nil.
func ObstaclesToShutdown(op *state.Operation, all state.Obstacles, want *spec.Instance) state.Obstacles {
	return guard.ObstaclesToShutdown(op, all, want)
}

// StartObstacles returns why an adopted guest may not start again. An inspection in obs, which may be nil, outranks the
// record, so a remedy shows before any apply has recorded it.
func StartObstacles(st state.State, obs *observed.Fleet, in *state.Instance) state.Obstacles {
	if in.Found != nil && obs != nil && obs.Hosts[in.Host] != nil {
		seen := obs.Hosts[in.Host].Inspected[in.UUID]
		if seen != nil && seen.Error == "" && seen.Generation == in.Generation {
			return st.StartObstacles(in, seen.Found.Obstacles)
		}
	}
	return st.RecordedStartObstacles(in)
}
