package draft

import (
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
)

// DisturbsGuest reports whether a running guest notices an operation.
func DisturbsGuest(op *state.Operation) bool {
	losesNIC := op.Action == state.Rewire && op.Block != ""
	return op.Variant().Guest.Interrupts() || losesNIC
}

// TakesGuestAway reports whether a job interrupts a guest that is meant to go on serving.
func (j *Job) TakesGuestAway() bool {
	if !j.isLimited() {
		return false
	}
	switch j.Op.Action {
	case state.Stop:
		return j.Op.Reason.Code == plan.ReasonRoll
	case state.Reboot, state.Resize, state.Migrate:
		return true
	}
	return j.Op.IsRebuild() // A restore or a revert must never wait for another guest.
}

// StartsGuest reports whether the job makes a guest run that was not running.
func (j *Job) StartsGuest() bool { return j.Op.Variant().Guest.Starts() }

// NeedsCheck reports whether a guest boots in the job, and the job doesn't wait until it is ready. An evacuation is
// under no update limit and so needs none, because nothing may wait for it.
func (j *Job) NeedsCheck() bool {
	switch v := j.Op.Variant(); {
	case v.Readiness != state.ReadyChecked:
		return false
	case v.Action == state.StartUp: // It may also resume a suspended guest, or only record one that runs.
		return !j.Recording && j.Change != nil && j.Change.Action == plan.ActStart
	case v.Guest == state.GuestStarted:
		return true
	}
	return j.isLimited()
}

// isLimited reports whether the plan shows the job as an interruption under its block's update limit.
func (j *Job) isLimited() bool { return j.Op.Block != "" && j.Change != nil && j.Change.Interrupts }

// ChangesPower reports whether the job starts, stops, pauses or boots its guest. What was seen of the running domain,
// such as its limits for a hot resize, doesn't hold afterwards.
func (j *Job) ChangesPower() bool {
	effect := j.Op.Variant().Guest
	return !j.Recording && effect != state.GuestUntouched && effect != state.GuestMoved
}

// DefinesAnew reports whether an operation replaces its guest's definition whatever edits that has. A start and a
// reboot leave a definition alone if they would lose any.
func (j *Job) DefinesAnew() bool {
	return j.Op.Variant().Definition == state.DefinitionReplaced &&
		(j.Op.Action != state.Redefine || !plan.KeepsDefinition(&j.Op))
}
