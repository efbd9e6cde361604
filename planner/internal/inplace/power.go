package inplace

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/guard"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// updatePower plans the transition from the observed power state to the wanted one.
func (u *Updater) updatePower(inst *fleet.Instance) {
	if inst.Domain == nil || inst.Domain.Migrating || inst.Domain.Power == observed.PowerIncoming {
		return
	}
	if inst.Have.RecordedStop != nil {
		u.honourRecordedStop(inst)
		return
	}
	if inst.Have.Rescued() && inst.Want.State != spec.Rescued {
		u.endRescue(inst)
		return
	}
	switch inst.Want.State {
	case spec.Running, "":
		u.ensureRunning(inst)
	case spec.Stopped:
		u.ensureStopped(inst)
	case spec.Paused:
		u.pauseOrSuspend(inst, observed.PowerPaused, state.Pause, plan.ActPause)
	case spec.Suspended:
		u.pauseOrSuspend(inst, observed.PowerSaved, state.Suspend, plan.ActSuspend)
	case spec.Rescued:
		u.ensureRescued(inst)
	}
}

// honourRecordedStop plans to stop a guest that couldn't be stopped when its stop was recorded. Somebody has
// approved that already, so no policy applies. Once the guest has been off, it is drift if it runs again.
func (u *Updater) honourRecordedStop(inst *fleet.Instance) {
	switch {
	case !inst.Domain.Power.Active(): // A rescue or saved memory stays for its next start.
	case inst.Have.Stopped:
		u.ensureStopped(inst)
	case !guard.RefuseLockedStop(u.draft, inst):
		reason := state.Reason{Code: plan.ReasonRecordedStop, Message: "its stop is recorded, but it is still on"}
		u.draft.Act(inst, state.Stop, plan.ActStop, reason).Op.Block = ""
	}
}

func (u *Updater) ensureRunning(inst *fleet.Instance) {
	switch inst.Domain.Power {
	case observed.PowerOff, observed.PowerCrashed:
		u.start(inst)
	case observed.PowerSaved:
		if u.isStateEdited(inst) && guard.RefuseLocked(u.draft, inst, inst.Want.Locked, "resume") {
			return
		}
		if !u.isStateEdited(inst) && u.given.LeavesAt(inst.Address(), plan.ReasonFoundSaved) {
			u.warnStaysOff(inst)
			return
		}
		u.resumeFirst(inst, state.StartUp,
			u.resumeReason(inst, plan.ReasonFoundSaved, "its memory was found saved on the host"))
	case observed.PowerPaused:
		u.unpause(inst)
	case observed.PowerRunning:
		if inst.Have.Setback.IsAway() {
			u.draft.Running[inst.Address()] = true
		}
		if inst.Have.Stopped && !u.given.Options.Unasked { // Otherwise nothing would start it after its next crash.
			j := u.draft.Act(inst, state.StartUp, plan.ActStart, draft.StateReason(spec.Running))
			j.Recording, j.Change.Details = true, []string{"it runs already, but is recorded as stopped"}
		}
	}
}

// start plans to start a guest that is off. That is a repair of drift unless the spec just asked for it.
func (u *Updater) start(inst *fleet.Instance) {
	if inst.Have.Stopped || u.isStateEdited(inst) {
		if guard.RefuseLocked(u.draft, inst, inst.Want.Locked, "start") {
			return
		}
		u.draft.Act(inst, state.StartUp, plan.ActStart, draft.StateReason(spec.Running))
		return
	}
	if u.startAfterSiteShutdown(inst) {
		return
	}
	reason := state.Reason{Code: plan.ReasonFoundStopped, Message: "it was found stopped"}
	if inst.Domain.Power == observed.PowerCrashed {
		reason = state.Reason{Code: plan.ReasonFoundCrashed, Message: "the guest crashed"}
	}
	staysOff := u.staysOff(inst, reason.Code)
	if inst.Domain.MissesAutostart(inst.Have, inst.Want) {
		reason = state.Reason{Code: plan.ReasonFoundRebooted, Message: "it had autostart, and its host has booted"}
		staysOff = u.given.Leaves(reason.Code)
	}
	if staysOff || !u.given.Chooses(inst.Address()) {
		u.warnStaysOff(inst)
		return
	}
	u.draft.Act(inst, state.StartUp, plan.ActStart, reason)
}

// startAfterSiteShutdown plans to bring back a guest that a shutdown of the site has stopped, and reports whether it
// did. The guest didn't go off by itself, so no policy applies.
func (u *Updater) startAfterSiteShutdown(inst *fleet.Instance) bool {
	if !u.given.State.Site.Restarts(inst.Have.UUID) || !u.given.Chooses(inst.Address()) {
		return false
	}
	reason := state.Reason{Code: plan.ReasonSiteStart, Message: "it was shut down with the site"}
	u.draft.Act(inst, state.StartUp, plan.ActStart, reason)
	if inst.Want.State == spec.Paused {
		u.draft.Act(inst, state.Pause, plan.ActPause, reason)
	}
	return true
}

// warnStaysOff tells the user of a guest that should run, and that the plan doesn't start.
func (u *Updater) warnStaysOff(inst *fleet.Instance) {
	a := inst.Address()
	if u.given.Options.Unasked || !u.given.Chooses(a) || u.given.ObjectOf(a) != nil {
		return
	}
	u.draft.WarnUnreached(plan.Message{Code: plan.CodeStaysOff, Address: a, Source: inst.Source(),
		Summary: fmt.Sprintf("%s should run, but is off, and no apply starts it", a),
		Detail: []string{
			guard.Advise(inst, plan.Ask{Action: plan.AskStart}, advise.Command("start %s", a)+" starts it, and "+
				advise.Command("stop %s", a)+" notes that it is meant to be off."),
			"Its on_poweroff or on_crash, or else the cluster's drift policy, decides about such guests.",
		}})
}

// staysOff reports whether a guest that went off by itself is left off. Its block takes precedence over the cluster's
// settings.
func (u *Updater) staysOff(inst *fleet.Instance, code string) bool {
	when := inst.Want.OnPoweroff
	if code == plan.ReasonFoundCrashed {
		when = inst.Want.OnCrash
	}
	switch when {
	case spec.OffRestart:
		return false
	case spec.OffStop:
		// A stack that the API owns has no apply. There, only a client's start does what an apply would.
		if o := u.given.ObjectOf(inst.Address()); o != nil {
			return o.Change == nil || o.Change.Task != state.TaskStart
		}
		return u.given.Options.Unasked
	case spec.OffLeave:
		return true
	}
	return u.given.Leaves(code)
}

func (u *Updater) unpause(inst *fleet.Instance) {
	if u.refuseHalfMigrated(inst) {
		return
	}
	if inst.Domain.PauseReason == observed.PausedByIOError {
		if u.given.Chooses(inst.Address()) {
			u.handleIOError(inst)
		}
		return
	}
	if u.isStateEdited(inst) && guard.RefuseLocked(u.draft, inst, inst.Want.Locked, "resume") {
		return
	}
	if !u.isStateEdited(inst) && u.given.LeavesAt(inst.Address(), plan.ReasonFoundPaused) {
		return
	}
	u.resumeFirst(inst, state.Resume, u.resumeReason(inst, plan.ReasonFoundPaused, "it was found paused"))
}

// resumeFirst resumes a guest before its other jobs, because many of them need it running.
func (u *Updater) resumeFirst(inst *fleet.Instance, action state.Action, reason state.Reason) {
	u.draft.Act(inst, action, plan.ActResume, reason).Early = true
	inst.Assume(observed.PowerRunning)
}

// handleIOError resumes or reports a guest that paused because it could not write to its disk. QEMU repeats the write,
// and pauses the guest again if that fails. The cluster's setting for paused guests does not apply.
func (u *Updater) handleIOError(inst *fleet.Instance) {
	a, policy := inst.Address(), inst.Want.OnIOError
	obstacle := u.given.Observed.WriteObstacle(u.given.State, inst.Have)
	if policy == spec.StalledResume && !observed.IsShutOut(u.given.State, inst.Have.Host) ||
		policy == "" && obstacle == "" && !u.given.Leaves(plan.ReasonFoundIOError) {
		u.draft.Act(inst, state.Resume, plan.ActResume,
			state.Reason{Code: plan.ReasonFoundIOError, Message: "an I/O error of its disk paused it"})
		return
	}
	why := "its on_io_error or the cluster's drift policy says so"
	u.draft.Fail(plan.Message{Code: plan.CodeIOError, Address: a, Source: inst.Source(),
		Summary: fmt.Sprintf("%s is paused on %s by an I/O error of its disk", a, inst.Host.Name()),
		Detail: []string{
			"It stays paused, because " + cmp.Or(obstacle, why) + ". Nothing is lost.",
			guard.Advise(inst, plan.Ask{Action: plan.AskStart},
				"Once it can write again, "+advise.Command("start %s", a)+" resumes it."),
		}})
}

// refuseHalfMigrated refuses to resume a guest that a broken migration paused. It may be running at the other end,
// which must be observed first. After a failed post-copy, neither end has all of its memory.
func (u *Updater) refuseHalfMigrated(inst *fleet.Instance) bool {
	reason := inst.Domain.PauseReason
	unseen := fleet.UnobservedHosts(u.given, u.hosts, inst)
	if !strings.HasPrefix(reason, "postcopy") && (reason != "migration" || len(unseen) == 0) {
		return false
	}
	m := plan.Message{Code: plan.CodeSplitBrain, Address: inst.Address(), Source: inst.Source(),
		Summary: fmt.Sprintf("%s is paused on %s by a migration that broke off (%s)",
			inst.Address(), inst.Host.Name(), reason),
		Detail: []string{"It is not resumed: it may run at the other end."}}
	if len(unseen) > 0 {
		m.Detail = append(m.Detail, "Not looked at: "+phrase.List(unseen, 4)+".")
	}
	u.draft.Fail(m)
	return true
}

func (u *Updater) ensureStopped(inst *fleet.Instance) {
	switch inst.Domain.Power {
	case observed.PowerOff, observed.PowerCrashed:
		return
	case observed.PowerRunning:
		if guard.RefuseLockedStop(u.draft, inst) {
			return
		}
		reason := draft.StateReason(spec.Stopped)
		if inst.Have.Stopped {
			reason = state.Reason{Code: plan.ReasonFoundRunning, Message: "it was found running and is wanted stopped"}
		}
		if u.given.LeavesAt(inst.Address(), reason.Code) {
			return
		}
		u.draft.Act(inst, state.Stop, plan.ActStop, reason)
	default:
		u.reportBadTransition(inst, "stopped", "running")
	}
}

// pauseOrSuspend plans the action that leads to the goal state. Only a running guest can be paused or suspended.
func (u *Updater) pauseOrSuspend(
	inst *fleet.Instance, goal observed.Power, action state.Action, shown plan.ChangeAction,
) {
	switch inst.Domain.Power {
	case goal:
		return
	case observed.PowerRunning:
		if guard.RefuseLocked(u.draft, inst, inst.Want.Locked, string(shown)) ||
			guard.RefuseSuspend(u.draft, inst.Want, inst.Have.Assignment.Asked()) {
			return
		}
		u.draft.Act(inst, action, shown, draft.StateReason(inst.Want.State))
	case observed.PowerOff, observed.PowerCrashed:
		if goal != observed.PowerPaused || !u.startAfterSiteShutdown(inst) {
			u.reportBadTransition(inst, string(inst.Want.State), "running or stopped")
		}
	default:
		u.reportBadTransition(inst, string(inst.Want.State), "running")
	}
}

// reportBadTransition reports that the wanted state cannot be reached from the current one, and names the states that
// can.
func (u *Updater) reportBadTransition(inst *fleet.Instance, to, allowed string) {
	detail := guard.AdviseStart(inst)
	if !guard.IsPausedByIOError(inst) { // No state in its block ends that pause.
		detail = append([]string{"Allowed now: state = " + quoteStates(allowed) + ". Apply that first."}, detail...)
	}
	u.draft.Fail(plan.Message{Code: plan.CodeTransition, Address: inst.Address(), Source: inst.Source(),
		Summary: fmt.Sprintf("%s is %s and can't become %s from there", inst.Address(), inst.StateName(), to),
		Detail:  detail})
}

func quoteStates(s string) string {
	if s == "running or stopped" {
		return `"running" or "stopped"`
	}
	return `"` + s + `"`
}

// isStateEdited reports whether the proposal changes the wanted state, in which case a difference is not drift.
func (u *Updater) isStateEdited(inst *fleet.Instance) bool {
	if u.given.Desired.Base == nil {
		return false
	}
	was := u.given.Desired.Base.Index.Instances[inst.Have.Address]
	return was != nil && was.State != inst.Want.State
}

// resumeReason returns the wanted state as the reason if the proposal changed it, and the given drift otherwise.
func (u *Updater) resumeReason(inst *fleet.Instance, code, message string) state.Reason {
	if u.isStateEdited(inst) {
		return draft.StateReason(spec.Running)
	}
	return state.Reason{Code: code, Message: message}
}
