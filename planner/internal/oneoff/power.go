package oneoff

import (
	"cmp"
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/guard"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// planPower plans to start or stop a guest whose block wants that already. Otherwise the next plan would undo it. A
// guest with a recorded stop is also started if its block wants it paused, which the next plan then sees to.
func planPower(given *input.Given, out *draft.Draft, inst *fleet.Instance, ask *plan.Ask) {
	goal, power := spec.Running, inst.Domain.Power
	if ask.Action == plan.AskStop {
		goal = spec.Stopped
	}
	lifts := goal == spec.Running && inst.Have.RecordedStop != nil && inst.Want.State != spec.Shelved
	switch {
	case goal == spec.Running && guard.RefuseTenant(out, inst, ask):
	case lifts && inst.Want.State == spec.Stopped && inst.Have.StopBindsTenant():
		out.Stops = append(out.Stops, inst.Have.LiftStop())
		out.AddChange(&plan.Change{
			Address: inst.Address(), Name: inst.Address().Short(), Action: plan.ActUpdate, From: inst.Have.Host,
			Reason: draft.AskReason(ask), Details: []string{
				describeLift(inst.Have), `it stays off for as long as its block says state = "stopped"`,
			},
		})
	case cmp.Or(inst.Want.State, spec.Running) != goal && !lifts:
		refuseOtherState(given, out, inst, ask, goal)
	case power == fleet.PowerFor(goal) && !lifts, goal == spec.Stopped && power == observed.PowerCrashed:
		out.Warn(plan.Message{Code: plan.CodeTransition, Address: inst.Address(),
			Summary: fmt.Sprintf("%s is %s already", inst.Address(), goal)})
	case goal == spec.Stopped && guard.RefuseLockedStop(out, inst):
	case goal == spec.Running && !inst.Have.RecordedStop.IsFleets() && // No lock keeps the fleet from undoing its stop.
		guard.RefuseLocked(out, inst, inst.Want.Locked, "start"):
	case goal == spec.Stopped && power == observed.PowerRunning:
		out.Act(inst, state.Stop, plan.ActStop, draft.AskReason(ask))
	case goal == spec.Stopped:
		guard.ReportWrongPower(out, inst, "be stopped", "running")
	case power == observed.PowerSaved:
		out.Act(inst, state.StartUp, plan.ActResume, draft.AskReason(ask))
	case guard.IsPausedByIOError(inst) && observed.IsShutOut(given.State, inst.Have.Host):
		out.Fail(plan.Message{Code: plan.CodeIOError, Address: inst.Address(), Source: inst.Source(),
			Summary: fmt.Sprintf("%s stays paused: %s is suspect, fenced or blocklisted", inst.Address(),
				inst.Host.Name()),
			Detail: []string{"Its disks may go to another host. `novaplan status` says what its host needs."}})
	case power == observed.PowerPaused && inst.Domain.PauseReason == "user", guard.IsPausedByIOError(inst):
		out.Act(inst, state.Resume, plan.ActResume, draft.AskReason(ask))
	case power == observed.PowerPaused: // A migration has paused it. Plans know what to do then.
		guard.ReportWrongPower(out, inst, "be started", "off")
	default:
		out.Act(inst, state.StartUp, plan.ActStart, draft.AskReason(ask)).Recording = power == observed.PowerRunning
	}
}

func refuseOtherState(given *input.Given, out *draft.Draft, inst *fleet.Instance, ask *plan.Ask, goal spec.Power) {
	advice := fmt.Sprintf("Run %s in the folder that has its block, or write state = %q there and apply.",
		advise.Command("%s %s", ask.Action, inst.Address()), goal)
	if given.ObjectOf(inst.Address()) != nil {
		advice = fmt.Sprintf("API clients own its stack: %s it with your OpenStack or EC2 client.", ask.Action)
	}
	out.Fail(plan.Message{Code: plan.CodeOtherState, Address: inst.Address(), Source: inst.Source(), Blocks: true,
		Summary: fmt.Sprintf("%s can't %s: the applied spec says state = %q",
			inst.Address(), ask.Action, cmp.Or(inst.Want.State, spec.Running)),
		Detail: []string{advice}})
}
