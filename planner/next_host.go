package planner

import (
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/external"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hardware"
)

// Retry is the choice of another host for an operation.
type Retry struct {
	Host      spec.Address // "" if there is none, or if there are errors
	Placement *placement.Placement
	Errors    []plan.Message // failures of the spec's own filters and weighers, or of its external scheduler
	Questions *external.Call // see Plan.Questions
	Decision  *state.Decision
	// Assignment and KeptAssignment are the hardware on Host, for state.Retarget.
	Assignment, KeptAssignment *hardware.Assignment
}

// PlanRetry chooses the best host for a create or migration that failed, for use in state.Retarget. It leaves out every
// host that the operation has tried. answers are those of an external scheduler.
func PlanRetry(st state.State, obs *observed.Fleet, now time.Time, op *state.Operation, answers external.Answers) Retry {
	picker := surveyDecided(input.New(st, obs, now, plan.Options{Unasked: true, Answers: answers, Decisions: true})).picker
	var r Retry
	r.Host, r.Placement = picker.NextHost(op)
	r.Decision = picker.Decision(op.Instance)
	r.Errors, r.Questions = picker.Failures(), picker.Questions()
	if len(r.Errors) > 0 {
		r.Host = ""
	}
	grant := picker.Reassign(op, r.Host)
	r.Assignment, r.KeptAssignment = grant.Own, grant.Other
	return r
}
